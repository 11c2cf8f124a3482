# The base of ../overlays and of your own overlay: see docs/install/overlays.md. The overlays are
# not below this directory, because kustomize takes that for a cycle.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [weft.yaml]
