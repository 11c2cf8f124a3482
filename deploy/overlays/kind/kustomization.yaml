# Weft for kind, in a cluster made from cluster.yaml: see docs/install/overlays.md. This was never
# run on kind itself. Paths in comments are those of github.com/kubernetes-sigs/kind.
#
# A node has the usual CNI directories, with loopback and portmap (images/base/Dockerfile). Nodes
# share the kernel's boot_id; Weft tells them apart by their network namespaces. The agent needs no
# writable /proc/sys.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../kubernetes]
patches:
# kind's default podSubnet, which its kube-proxy gets too (pkg/apis/config/v1alpha4/default.go).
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
            - {name: WEFT_RANGE, value: 10.244.0.0/16}
