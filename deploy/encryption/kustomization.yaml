# A component for any overlay (docs/install/overlays.md): it encrypts pods' traffic between all
# nodes. Each node needs the kernel's module wireguard, and UDP 6786 and 6788 open to the other
# nodes. A node without the module is cut off: read docs/guides/encryption.md first. The pod needs
# no further right. The rule outlasts this component, until `weftctl set encrypt off`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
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
            - {name: WEFT_ENCRYPT, value: all}
