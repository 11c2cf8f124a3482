# A configuration of a Prometheus that runs in Kubernetes without the operator, and may list and
# watch the pods of the namespace weft. Set the chart's value monitoring.enabled first.
rule_files: [alerts.yaml]
scrape_configs:
- job_name: weft
  scrape_interval: 15s
  kubernetes_sd_configs:
  - role: pod
    namespaces: {names: [weft]}
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: metrics, action: keep}
  - {source_labels: [__meta_kubernetes_pod_node_name], target_label: instance}
