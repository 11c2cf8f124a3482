# Weft with its metrics open. docs/install/overlays.md shows how to add them to another overlay.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../kubernetes]
components: [../../monitoring]
