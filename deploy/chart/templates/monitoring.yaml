{{- if and .Values.monitoring.enabled (not .Values.reset) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: weft-dashboard
  namespace: {{ toYaml .Release.Namespace }}
  # The sidecar of Grafana's Helm chart, as in kube-prometheus-stack, loads such ConfigMaps.
  labels: {grafana_dashboard: "1"}
data:
  weft.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- if .Values.monitoring.operator }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: weft
  namespace: {{ toYaml .Release.Namespace }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: weft}
  podMetricsEndpoints:
  - port: metrics
    interval: 15s
    relabelings:
    - {targetLabel: job, replacement: weft}
    - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_node_name]}
    # Series outlive the agent's pod, and `namespace` is left to the policies' counters.
    - {action: labeldrop, regex: pod|namespace}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: weft
  namespace: {{ toYaml .Release.Namespace }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- end }}
