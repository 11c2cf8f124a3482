image:
  # The name that you passed to deploy/packaging/image/push. The default is the name of an image
  # that was imported on each node.
  repository: localhost/weft
  # Defaults to the chart's version. To pin a digest, write TAG@sha256:...
  tag: ""
  pullPolicy: IfNotPresent
# Secrets for pulling from a private registry, for example [{name: registry}].
imagePullSecrets: []

# The address range for pods. Defaults to kube-proxy's clusterCIDR, or to 10.32.0.0/12 if the
# cluster has no pod range. You cannot move to a different range after the first installation.
range: ""
# When to encrypt pod traffic. By default, two nodes encrypt only if one of them has a public
# address or is behind NAT. Set this to all to encrypt between all nodes. Read
# docs/guides/encryption.md first, because a node that must encrypt but lacks WireGuard is cut off.
# To return to the default, clear this value and then run `weftctl set encrypt auto`.
encryption: ""
# auto speeds up established connections with eBPF where possible. "off" sends every packet through
# the host's firewall, and leaves out the weft-fast container. See docs/guides/fast-path.md.
fastPath: auto
# Other agent settings, for example {WEFT_IFACE: eth1}. See docs/reference/settings.md.
env: {}

# Where the container runtime looks for CNI configuration and plugins. The defaults are
# /etc/cni/net.d and /opt/cni/bin.
cni:
  confDir: ""
  binDir: ""

# If any Nodes have this label, only those Nodes can become Weft's leader, which allocates addresses
# to nodes. The label must begin with node-role.kubernetes.io/ or node-restriction.kubernetes.io/,
# so that a kubelet cannot apply it to its own Node.
leaderLabel: node-role.kubernetes.io/control-plane
# The API server's URL, as https://HOST:PORT. By default, Weft connects through the `kubernetes`
# Service, which depends on kube-proxy.
apiServer: ""
# The name of a Secret in Weft's namespace that holds the cluster secret under the key `secret`. By
# default, Weft generates a Secret called `weft`.
existingSecret: ""

monitoring:
  # Serves /metrics to anyone who can reach TCP port 6786 of a node, and adds a Grafana dashboard.
  enabled: false
  # The address to serve metrics on. Use "[::]" if the nodes have IPv6 addresses.
  address: 0.0.0.0
  # Adds a PodMonitor and a PrometheusRule for the Prometheus Operator.
  operator: false
  # Labels for the PodMonitor and the PrometheusRule. kube-prometheus-stack ignores both unless they
  # have the label {release: NAME}, where NAME is the name of its own Helm release.
  labels: {}

# The nodes that run Weft. Include the control-plane Nodes, because only they can become the leader.
nodeSelector:
  kubernetes.io/os: linux
# Excludes Fargate and virtual nodes. They cannot run DaemonSets, so a rollout would never finish.
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
        - {key: type, operator: NotIn, values: [virtual-kubelet]}
# Tolerates all taints, because every node needs a network before it can become ready.
tolerations:
- operator: Exists
priorityClassName: system-node-critical
# Traffic keeps flowing while an agent restarts, so it is safe to update 10% of the nodes at a time.
# If the updated agents do not become ready, the rollout goes no further.
updateStrategy:
  type: RollingUpdate
  rollingUpdate: {maxUnavailable: 10%}

# Extra labels and annotations for the DaemonSet and for its pods.
labels: {}
annotations: {}
podLabels: {}
podAnnotations: {}

podSecurityContext:
  # Weft writes to directories on the node, which SELinux forbids for ordinary containers.
  seLinuxOptions: {type: spc_t, level: s0}
  seccompProfile: {type: RuntimeDefault}

resources:
  # The agent has no CPU limit, because throttling it would delay the start of new pods.
  weftd:
    requests: {cpu: 20m, memory: 16Mi}
    limits: {memory: 256Mi}
  kube:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 256Mi}
  # The eBPF programs use 7 MiB of kernel memory, which is charged to this container.
  fast:
    requests: {cpu: 1m, memory: 16Mi}
    limits: {memory: 256Mi}

# Adds the Namespace object, with its Pod Security labels. Use this with `helm template` or Argo CD.
createNamespace: false
# If true, REMOVES Weft from every node and disconnects all pods. See docs/operate/uninstall.md.
reset: false
