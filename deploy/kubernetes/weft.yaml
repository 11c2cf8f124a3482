# Written by deploy/packaging/render from deploy/chart.
#
# Weft for Kubernetes 1.30 or later: kubectl apply -f weft.yaml. Nothing to edit if the nodes have
# their CNI directories at /etc/cni/net.d and /opt/cni/bin (volumes cni-conf and cni-bin below).
# For other directories or another namespace, use the chart: see docs/install/helm.md.
# Removal: kubectl delete -f weft.yaml, then follow the steps at the top of reset.yaml.
apiVersion: v1
kind: Namespace
metadata:
  name: weft
  labels:
    # A pod network needs the host's network, CAP_NET_ADMIN and four of its directories.
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/audit: privileged
    pod-security.kubernetes.io/warn: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: weft
  namespace: weft
automountServiceAccountToken: false
---
# Everything that weft-kube may do; the agent may do nothing. A test checks these rights.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weft
rules:
# Find the other agents: addresses and UIDs of nodes, one list and then a watch. The leader reads
# one Node before it frees the addresses of a node that seems deleted.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Network policy: the policies, and the labels of namespaces and pods. A node requests only its own
# pods, but RBAC cannot restrict it to those: the token lists all pods, with their environment.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list, watch]
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies]
  verbs: [list, watch]
# Hosts outside the cluster must not reach ClusterIPs. This object has their ranges.
- apiGroups: [networking.k8s.io]
  resources: [servicecidrs]
  resourceNames: [kubernetes]
  verbs: [get]
- apiGroups: [""]
  resources: [namespaces, pods]
  verbs: [list, watch]
# The leader asks on which node a new agent runs.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
# Set NetworkUnavailable on its own node, so that the scheduler avoids a node without an agent.
# A control-plane node also writes its annotation weft/leaders. RBAC cannot restrict this to one
# node; the ValidatingAdmissionPolicy weft does.
- apiGroups: [""]
  resources: [nodes/status]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: weft
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: weft
subjects:
- {kind: ServiceAccount, name: weft, namespace: weft}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: weft
  namespace: weft
rules:
# RBAC does not see the name of an object that is being created; the admission policies do.
- apiGroups: [""]
  resources: [configmaps, secrets]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
# The cluster's secret: the first node creates it, and all read it.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [weft]
  verbs: [get]
# The ledger says which node owns which addresses.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [weft-ledger]
  verbs: [get, update]
# The Lease says which node writes the ledger.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [weft-leader]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: weft-event
  namespace: default
rules:
- apiGroups: [""]
  resources: [events]
  verbs: [create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: weft
  namespace: weft
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: weft
subjects:
- {kind: ServiceAccount, name: weft, namespace: weft}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: weft-event
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: weft-event
subjects:
- {kind: ServiceAccount, name: weft, namespace: weft}
---
# Each node's token may write only that condition and that annotation, and only of its own node.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: weft
spec:
  failurePolicy: Fail
  matchConstraints:
    # These are defaults. Without them, a later `kubectl apply --server-side` has a conflict.
    matchPolicy: Equivalent
    objectSelector: {}
    namespaceSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [nodes/status]
      scope: "*" # the default; without it kubectl apply reports a change each time
  matchConditions:
  - name: weft-kube
    expression: request.userInfo.username == 'system:serviceaccount:weft:weft'
  validations:
  - expression: >-
      'authentication.kubernetes.io/node-name' in request.userInfo.extra &&
      request.name in request.userInfo.extra['authentication.kubernetes.io/node-name']
    message: weft-kube may write only the status of its own node
    reason: Forbidden
  - expression: >-
      object.metadata.?labels == oldObject.metadata.?labels &&
      [object, oldObject].all(node, node.metadata.?annotations.orValue({}).all(key,
      key == 'weft/leaders' ||
      object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key])) &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
      object.status.?addresses == oldObject.status.?addresses &&
      object.status.?capacity == oldObject.status.?capacity &&
      object.status.?allocatable == oldObject.status.?allocatable &&
      object.status.?daemonEndpoints == oldObject.status.?daemonEndpoints &&
      object.status.?nodeInfo == oldObject.status.?nodeInfo &&
      object.status.?images == oldObject.status.?images &&
      object.status.?volumesInUse == oldObject.status.?volumesInUse &&
      object.status.?volumesAttached == oldObject.status.?volumesAttached &&
      object.status.?conditions.orValue([]).filter(c, c.type != 'NetworkUnavailable') ==
      oldObject.status.?conditions.orValue([]).filter(c, c.type != 'NetworkUnavailable')
    message: weft-kube may write only the condition NetworkUnavailable and weft/leaders
    reason: Forbidden
---
# It may write only one ConfigMap and one Lease, and may take that Lease only for its own node. It
# cannot make them immutable or undeletable.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: weft-store
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    objectSelector: {}
    resourceRules:
    - apiGroups: ["", coordination.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [configmaps, leases]
      scope: "*"
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: weft}
  matchConditions:
  - name: weft-kube
    expression: request.userInfo.username == 'system:serviceaccount:weft:weft'
  validations:
  - expression: "object.metadata.name == (object.kind == 'Lease' ? 'weft-leader' : 'weft-ledger')"
    message: weft-kube may write only the ConfigMap weft-ledger and the Lease weft-leader
    reason: Forbidden
  - expression: >-
      object.kind != 'Lease' || dyn(object).spec.?holderIdentity.orValue('') in
      request.userInfo.extra[?'authentication.kubernetes.io/node-name'].orValue([])
    message: a node may take the Lease only for itself
    reason: Forbidden
  - expression: >-
      !has(dyn(object).immutable) && !has(object.metadata.finalizers) &&
      !has(object.metadata.ownerReferences)
    message: weft-kube may not set immutable, finalizers or ownerReferences
    reason: Forbidden
---
# If the cluster has control-plane Nodes, only they may write the Lease, the ledger and the Secret.
# A kubelet cannot give itself their label. The API server runs this policy once for each of them,
# and all must agree. One run cannot see the other Nodes, so each lists them in an annotation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: weft-leaders
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: Node}
  matchConstraints:
    matchPolicy: Equivalent
    objectSelector: {}
    resourceRules:
    - apiGroups: ["", coordination.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [configmaps, leases, secrets]
      scope: "*"
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: weft}
  matchConditions:
  - name: weft-kube
    expression: request.userInfo.username == 'system:serviceaccount:weft:weft'
  variables:
  - name: leaders
    expression: params.metadata.?annotations[?'weft/leaders'].orValue('')
  # A Node on which Weft has not run yet must not stop the leader. The first install waits for it,
  # unless it is down: otherwise a worker could be faster, and choose the secret.
  - name: abstains
    expression: >-
      variables.leaders == '' && (request.operation == 'UPDATE' ||
      params.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'Unknown'))
  validations:
  - expression: >-
      variables.abstains ||
      request.userInfo.extra[?'authentication.kubernetes.io/node-name'].orValue([])
      .exists(node, node == params.metadata.name || node in variables.leaders.split(','))
    messageExpression: >-
      params.metadata.name + ' does not list this node: start Weft there, or unlabel it'
    reason: Forbidden
---
# It may create only one Secret, the cluster's. The type matters: Kubernetes writes a token that
# never expires into a Secret of the type kubernetes.io/service-account-token.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: weft-secret
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    objectSelector: {}
    namespaceSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [secrets]
      scope: "*"
  matchConditions:
  - name: weft-kube
    expression: request.userInfo.username == 'system:serviceaccount:weft:weft'
  validations:
  - expression: object.metadata.name == 'weft' && object.type == 'Opaque'
    message: weft-kube may create only the Secret weft of the type Opaque
    reason: Forbidden
---
# Each node may write one Event about itself, which names pods that have lost their addresses.
# Kubernetes keeps the Events of Nodes in the namespace default.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: weft-event
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [events]
      scope: "*"
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: default}
  matchConditions:
  - name: weft-kube
    expression: request.userInfo.username == 'system:serviceaccount:weft:weft'
  validations:
  - expression: >-
      object.involvedObject.kind == 'Node' && object.involvedObject.name in
      request.userInfo.extra[?'authentication.kubernetes.io/node-name'].orValue([]) &&
      object.metadata.name == object.involvedObject.name + '.weft' &&
      object.reason in ['PodAddressLost', 'WeftIsDown']
    message: weft-kube may write only one Event, about its own node
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: weft
spec:
  policyName: weft
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: weft-store
spec:
  policyName: weft-store
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: weft-leaders
spec:
  policyName: weft-leaders
  paramRef:
    selector:
      matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: weft-secret
spec:
  policyName: weft-secret
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: weft-event
spec:
  policyName: weft-event
  validationActions: [Deny]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: weft
  namespace: weft
  labels:
    app.kubernetes.io/name: weft
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: weft}
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 10%
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: weft
      annotations:
        kubectl.kubernetes.io/default-container: weftd
    spec:
      serviceAccountName: weft
      automountServiceAccountToken: false
      # A Service named weft would set WEFT_PORT, which weftd reads as its flag --port.
      enableServiceLinks: false
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: eks.amazonaws.com/compute-type
                operator: NotIn
                values:
                - fargate
              - key: type
                operator: NotIn
                values:
                - virtual-kubelet
      tolerations:
      - operator: Exists
      terminationGracePeriodSeconds: 10
      securityContext:
        # weft-kube's group. It lets the agent give weft-kube the socket without CAP_CHOWN.
        supplementalGroups: [6786]
        seLinuxOptions:
          level: s0
          type: spc_t
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: weftd
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
        env:
        - name: WEFT_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - {name: WEFT_NAMESPACE, value: weft}
        # A node requests this many blocks of 64 addresses when it joins: room for 110 pods.
        - {name: WEFT_BLOCKS, value: "2"}
        # The agent gets the cluster's secret from weft-kube; only a host that has it can join. The
        # tunnel is not authenticated: a host that forges a node's address and sends to UDP port
        # 6785 reaches pods. Use a firewall that opens that port to the nodes only, or set
        # WEFT_ENCRYPT to "all": see docs/guides/encryption.md.
        # "v4,v6", "v6,v4" or "v6", as the Services have: see docs/guides/ipv6.md.
        - {name: WEFT_FAMILIES, value: "v4"}
        # "off": add no rules to a FORWARD chain with policy drop.
        # See "Firewalls" in docs/install/requirements.md.
        - {name: WEFT_OPEN_FORWARD, value: "auto"}
        # "off" if firewall rules of the nodes must see each packet of pods, not only the first.
        - {name: WEFT_FAST_PATH, value: "auto"}
        # "auto" skips the tunnel between nodes on one link, where probes get through.
        - {name: WEFT_NATIVE_ROUTING, value: "off"}
        # "off": Weft ignores NetworkPolicies, as it must beside another policy engine.
        - {name: WEFT_POLICY, value: "on"}
        - {name: WEFT_KUBE, value: "on"}
        - {name: WEFT_KUBE_GROUP, value: "6786"}
        # "on": a host outside Kubernetes may join with the secret alone, without a pod's token.
        - {name: WEFT_PLAIN_NODES, value: "off"}
        - {name: WEFT_CNI_BIN_DIR, value: /opt/cni/bin}
        - {name: WEFT_CNI_CONF_DIR, value: /etc/cni/net.d}
        securityContext:
          runAsUser: 0
          runAsGroup: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          # weftd changes to its own user, and keeps NET_ADMIN alone. Only its child weft-helper
          # can write the runtime's directories.
          capabilities:
            drop: [ALL]
            add: [NET_ADMIN, CHOWN, DAC_OVERRIDE, SETGID, SETUID, SETPCAP]
        # This pod is ready exactly while a pod could be attached on this node.
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: 6786, path: /readyz}
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 1
        # After a minute without an answer only a restart helps; it loses no packet.
        # It asks at the Unix socket, because any user of the node could hold the HTTP port.
        livenessProbe:
          exec: {command: [weftctl, events, --since, 1s]}
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 20m
            memory: 16Mi
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: run, mountPath: /run/weft}
        - {name: pod, mountPath: /run/weft-pod}
        - {name: state, mountPath: /var/lib/weft}
        - {name: cni-conf, mountPath: /etc/cni/net.d}
        - {name: cni-bin, mountPath: /opt/cni/bin}
      - name: weft-kube
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
        command: [/usr/sbin/weft-kube]
        env:
        - name: WEFT_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - {name: WEFT_LEADER_LABEL, value: node-role.kubernetes.io/control-plane}
        securityContext:
          runAsUser: 6786
          runAsGroup: 6786
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 10m
            memory: 16Mi
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        # For the socket that the agent opens for weft-kube. Its user can open nothing else there.
        - {name: run, mountPath: /run/weft, readOnly: true}
        - {name: pod, mountPath: /run/weft-pod, readOnly: true}
        - name: token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      # It loads eBPF programs for the agent. Its capabilities let it read the kernel's memory, so
      # it is as trusted as root. On a node where it cannot load them, pods work as without it.
      - name: weft-fast
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
        command: [/usr/sbin/weft-fast]
        securityContext:
          runAsUser: 0
          runAsGroup: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          # The last is for the socket, which belongs to weftd's user.
          capabilities: {drop: [ALL], add: [BPF, PERFMON, NET_ADMIN, DAC_OVERRIDE]}
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 1m
            memory: 16Mi
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: run, mountPath: /run/weft, readOnly: true}
        - {name: netfilter, mountPath: /run/weft-netfilter}
      volumes:
      # For weft-fast only, which makes conntrack tolerate the packets that bypass it.
      - name: netfilter
        hostPath: {path: /proc/sys/net/netfilter}
      # The agent's socket and the pods' records, in memory until the node reboots.
      - name: run
        hostPath: {path: /run/weft, type: DirectoryOrCreate}
      # An agent that cannot start leaves its reason here, and tries again.
      - name: pod
        emptyDir: {medium: Memory, sizeLimit: 1Mi}
      # The node's identity and its part of the ledger of addresses.
      - name: state
        hostPath: {path: /var/lib/weft, type: DirectoryOrCreate}
      # Where the container runtime looks for networks, and for their programs.
      - name: cni-conf
        hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}
      - name: cni-bin
        hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}
      # For weft-kube only. Kubernetes itself would mount it into all containers.
      - name: token
        projected:
          defaultMode: 0444
          sources:
          - serviceAccountToken: {path: token, expirationSeconds: 3607}
          # Proves to the leader on which node this pod runs. The API server grants it nothing.
          - serviceAccountToken: {path: proof, audience: weft, expirationSeconds: 600}
          - configMap:
              name: kube-root-ca.crt
              items: [{key: ca.crt, path: ca.crt}]
          - downwardAPI:
              # apiVersion is the default; without it kubectl apply reports a change each time.
              items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
