# Weft for k3s. Prepare the nodes as docs/install/overlays.md says. This was never run on k3s
# itself.
#
# The CNI directories are the usual ones. k3s names its own, below /var/lib/rancher, to containerd
# only while it runs flannel (CNIBinDir and CNIConfDir in github.com/k3s-io/k3s; "Custom CNI" in
# docs.k3s.io/networking/basic-network-options). So it does not matter that they moved between
# versions (github.com/k3s-io/k3s/issues/10869).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../kubernetes]
patches:
# Weft's default range holds k3s' Services, 10.43.0.0/16. This is k3s' default --cluster-cidr, which
# its kube-proxy gets too (docs.k3s.io/cli/server).
- patch: |-
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: weft, namespace: weft}
    spec:
      template:
        spec:
          containers:
          - name: weftd
            env:
            - {name: WEFT_RANGE, value: 10.42.0.0/16}
