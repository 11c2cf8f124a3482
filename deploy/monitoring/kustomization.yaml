# A component for any overlay (docs/install/overlays.md): it opens the metrics, and adds the
# dashboard. The objects of the Prometheus operator are not here, because a cluster without the
# operator rejects them: ./for-operator prints them.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: listen.yaml
configMapGenerator:
- name: weft-dashboard
  namespace: weft
  files: [weft.json=dashboard.json]
  options:
    disableNameSuffixHash: true
    # The sidecar of Grafana's Helm chart, as in kube-prometheus-stack, loads such ConfigMaps.
    labels: {grafana_dashboard: "1"}
