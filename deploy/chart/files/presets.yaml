# Each range is the distribution's default, which its kube-proxy gets too.

# Weft's default range would hold k3s' Services, 10.43.0.0/16. k3s uses CNI directories of its own
# only while it runs flannel ("Custom CNI" in docs.k3s.io/networking/basic-network-options).
k3s:
  range: 10.42.0.0/16
# See pkg/apis/config/v1alpha4/default.go in github.com/kubernetes-sigs/kind.
kind:
  range: 10.244.0.0/16
# See kube-proxy and containerd-template.toml in microk8s-resources/default-args of
# github.com/canonical/microk8s.
microk8s:
  range: 10.1.0.0/16
  confDir: /var/snap/microk8s/current/args/cni-network
  binDir: /var/snap/microk8s/current/opt/cni/bin
