image:
  repository: localhost/weft
  # The default is the chart's version. A digest may follow the tag: TAG@sha256:...
  tag: ""
  pullPolicy: IfNotPresent
# For example [{name: registry}].
imagePullSecrets: []

# The pods' addresses. The default is kube-proxy's clusterCIDR, or 10.32.0.0/12 if Kubernetes has no
# range. A cluster keeps the range of its first install.
range: ""
# By default, only nodes with a public address or behind NAT encrypt. Stricter rules are
# all, untrusted or prefer. Read docs/guides/encryption.md first: a node without WireGuard is cut
# off. The rule outlasts this value, until `weftctl set encrypt auto`.
encryption: ""
# auto, flowtable or "off": see docs/guides/fast-path.md.
fastPath: auto
# Other settings of docs/reference/settings.md, for example {WEFT_IFACE: eth1}.
env: {}

# The container runtime's directories, if they are not /etc/cni/net.d and /opt/cni/bin.
cni:
  confDir: ""
  binDir: ""

# If Nodes have this label, only they may lead. A kubelet must not be able to give itself the label,
# so it begins with node-role.kubernetes.io/ or node-restriction.kubernetes.io/.
leaderLabel: node-role.kubernetes.io/control-plane
# https://HOST:PORT. The default is the Service kubernetes, which needs kube-proxy.
apiServer: ""
# Your Secret in Weft's namespace, with the key `secret`. By default Weft creates the Secret weft.
existingSecret: ""

monitoring:
  # Opens /metrics to all that reach TCP 6786 of a node, and adds the dashboard for Grafana.
  enabled: false
  # "[::]" if the nodes' addresses are IPv6.
  address: 0.0.0.0
  # Also adds a PodMonitor and a PrometheusRule, with these labels. kube-prometheus-stack selects
  # only those with {release: ITS-RELEASE}.
  operator: false
  labels: {}

# Where Weft runs. Include the control plane's Nodes, because only they may lead.
nodeSelector:
  kubernetes.io/os: linux
# Fargate and virtual nodes run no DaemonSets, and a rollout would wait for them.
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
        - {key: type, operator: NotIn, values: [virtual-kubelet]}
# Every node needs a network, whatever its taints; above all a node that is not ready.
tolerations:
- operator: Exists
priorityClassName: system-node-critical
# The kernel forwards without the agent, so a tenth at a time is harmless. A version that does not
# become ready stops there.
updateStrategy:
  type: RollingUpdate
  rollingUpdate: {maxUnavailable: 10%}

# Of the DaemonSet, and of its pods.
labels: {}
annotations: {}
podLabels: {}
podAnnotations: {}

podSecurityContext:
  # Where SELinux is enforced, an ordinary container may not write the node's directories.
  seLinuxOptions: {type: spc_t, level: s0}
  seccompProfile: {type: RuntimeDefault}

resources:
  # A CPU limit would delay new pods.
  weftd:
    requests: {cpu: 20m, memory: 16Mi}
    limits: {memory: 256Mi}
  kube:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 256Mi}
  # The memory of the eBPF programs counts here: 4 MiB.
  fast:
    requests: {cpu: 1m, memory: 12Mi}
    limits: {memory: 256Mi}

# For `helm template` and Argo CD: adds the Namespace, with its labels for Pod Security.
createNamespace: false
# REMOVES Weft from every node, and pods lose their network: see docs/operate/uninstall.md.
reset: false
