# A configuration of Prometheus for plain hosts. Each has WEFT_METRICS_ADDRESS=0.0.0.0:6786 in
# /etc/weft/weftd.conf.
rule_files: [alerts.yaml]
scrape_configs:
- job_name: weft
  scrape_interval: 15s
  static_configs:
  - {targets: ["192.0.2.11:6786"], labels: {instance: node1}}
  - {targets: ["192.0.2.12:6786"], labels: {instance: node2}}
  - {targets: ["192.0.2.13:6786"], labels: {instance: node3}}
