# reset.yaml with the directories of MicroK8s. It names files outside this directory, which
# `kubectl apply -k` refuses: see "MicroK8s" in docs/install/overlays.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../../kubernetes/reset.yaml]
patches:
- {path: ../directories.yaml, target: {kind: DaemonSet}}
