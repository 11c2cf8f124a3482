# Weft for MicroK8s. Prepare the nodes as docs/install/overlays.md says. This was never run on
# MicroK8s itself. Paths in comments are those of github.com/canonical/microk8s.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../kubernetes]
patches:
- {path: directories.yaml, target: {kind: DaemonSet}}
# The --cluster-cidr of its kube-proxy (microk8s-resources/default-args/kube-proxy), for which it
# also opens the FORWARD chain. Its Services are in 10.152.183.0/24 (cni-env beside that file).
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
            - {name: WEFT_RANGE, value: 10.1.0.0/16}
