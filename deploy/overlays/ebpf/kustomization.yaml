# Weft with weft-fast. docs/install/overlays.md shows how to add that to another overlay.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../kubernetes]
components: [../../ebpf]
