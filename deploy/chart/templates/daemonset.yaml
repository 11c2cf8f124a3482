{{- if not .Values.reset }}
{{- $env := deepCopy (default dict .Values.env) }}
{{- $security := default dict .Values.podSecurityContext }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: weft
  namespace: {{ toYaml .Release.Namespace }}
  labels:
    {{- include "weft.merged" (list .Values.labels "app.kubernetes.io/name" "weft") | nindent 4 }}
  {{- with .Values.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: weft}
  updateStrategy:
    {{- toYaml .Values.updateStrategy | nindent 4 }}
  template:
    metadata:
      labels:
        {{- include "weft.merged" (list .Values.podLabels
          "app.kubernetes.io/name" "weft") | nindent 8 }}
      annotations:
        {{- include "weft.merged" (list .Values.podAnnotations
          "kubectl.kubernetes.io/default-container" "weftd") | nindent 8 }}
    spec:
      serviceAccountName: weft
      automountServiceAccountToken: false
      # A Service named weft would set WEFT_PORT, which weftd reads as its flag --port.
      enableServiceLinks: false
      hostNetwork: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- include "weft.scheduling" . | nindent 6 }}
      terminationGracePeriodSeconds: 10
      securityContext:
        # weft-kube's group. It lets the agent give weft-kube the socket without CAP_CHOWN.
        supplementalGroups: {{ toJson (append (default list $security.supplementalGroups) 6786) }}
        {{- with omit $security "supplementalGroups" }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      containers:
      - name: weftd
        {{- include "weft.image" . | nindent 8 }}
        env:
        - name: WEFT_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - {name: WEFT_NAMESPACE, value: {{ toYaml .Release.Namespace }}}
        # A node requests this many blocks of 64 addresses when it joins: room for 110 pods.
        - {{ include "weft.setting" (list $env "WEFT_BLOCKS" "2") }}
        # The agent gets the cluster's secret from weft-kube; only a host that has it can join. The
        # tunnel is not authenticated: a host that forges a node's address and sends to UDP port
        # 6785 reaches pods. Use a firewall that opens that port to the nodes only, or set
        # WEFT_ENCRYPT to "all": see docs/guides/encryption.md.
        # "v4,v6", "v6,v4" or "v6", as the Services have: see docs/guides/ipv6.md.
        - {{ include "weft.setting" (list $env "WEFT_FAMILIES" "v4") }}
        # "off": add no rules to a FORWARD chain with policy drop.
        # See "Firewalls" in docs/install/requirements.md.
        - {{ include "weft.setting" (list $env "WEFT_OPEN_FORWARD" "auto") }}
        # "off" if firewall rules of the nodes must see each packet of pods, not only the first.
        - {name: WEFT_FAST_PATH, value: {{ quote .Values.fastPath }}}
        # "auto" skips the tunnel between nodes on one link, where probes get through.
        - {{ include "weft.setting" (list $env "WEFT_NATIVE_ROUTING" "off") }}
        # "off": Weft ignores NetworkPolicies, as it must beside another policy engine.
        - {{ include "weft.setting" (list $env "WEFT_POLICY" "on") }}
        - {name: WEFT_KUBE, value: "on"}
        - {name: WEFT_KUBE_GROUP, value: "6786"}
        # "on": a host outside Kubernetes may join with the secret alone, without a pod's token.
        - {{ include "weft.setting" (list $env "WEFT_PLAIN_NODES" "off") }}
        - {name: WEFT_CNI_BIN_DIR, value: {{ or .Values.cni.binDir "/opt/cni/bin" }}}
        - {name: WEFT_CNI_CONF_DIR, value: {{ or .Values.cni.confDir "/etc/cni/net.d" }}}
        {{- with .Values.range }}
        - {name: WEFT_RANGE, value: {{ quote . }}}
        {{- end }}
        {{- with .Values.encryption }}
        - {name: WEFT_ENCRYPT, value: {{ quote . }}}
        {{- end }}
        {{- range $name, $value := $env }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- end }}
        {{- if .Values.monitoring.enabled }}
        - {name: WEFT_METRICS_ADDRESS, value: "{{ .Values.monitoring.address }}:6786"}
        ports:
        - {name: metrics, containerPort: 6786}
        {{- end }}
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
          {{- toYaml .Values.resources.weftd | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: run, mountPath: /run/weft}
        - {name: pod, mountPath: /run/weft-pod}
        - {name: state, mountPath: /var/lib/weft}
        - {name: cni-conf, mountPath: {{ or .Values.cni.confDir "/etc/cni/net.d" }}}
        - {name: cni-bin, mountPath: {{ or .Values.cni.binDir "/opt/cni/bin" }}}
      - name: weft-kube
        {{- include "weft.image" . | nindent 8 }}
        command: [/usr/sbin/weft-kube]
        env:
        - name: WEFT_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - {name: WEFT_LEADER_LABEL, value: {{ .Values.leaderLabel }}}
        {{- with .Values.apiServer }}
        - {name: WEFT_API_SERVER, value: {{ quote . }}}
        {{- end }}
        {{- with .Values.existingSecret }}
        - {name: WEFT_OWN_SECRET, value: {{ quote . }}}
        {{- end }}
        securityContext:
          runAsUser: 6786
          runAsGroup: 6786
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          {{- toYaml .Values.resources.kube | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        # For the socket that the agent opens for weft-kube. Its user can open nothing else there.
        - {name: run, mountPath: /run/weft, readOnly: true}
        - {name: pod, mountPath: /run/weft-pod, readOnly: true}
        - name: token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      {{- if eq .Values.fastPath "auto" }}
      # It loads eBPF programs for the agent. Its capabilities let it read the kernel's memory, so
      # it is as trusted as root. On a node where it cannot load them, pods work as without it.
      - name: weft-fast
        {{- include "weft.image" . | nindent 8 }}
        command: [/usr/sbin/weft-fast]
        securityContext:
          runAsUser: 0
          runAsGroup: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          # The last is for the socket, which belongs to weftd's user.
          capabilities: {drop: [ALL], add: [BPF, PERFMON, NET_ADMIN, DAC_OVERRIDE]}
        resources:
          {{- toYaml .Values.resources.fast | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: run, mountPath: /run/weft, readOnly: true}
        - {name: netfilter, mountPath: /run/weft-netfilter}
      {{- end }}
      volumes:
      {{- if eq .Values.fastPath "auto" }}
      # For weft-fast only, which makes conntrack tolerate the packets that bypass it.
      - name: netfilter
        hostPath: {path: /proc/sys/net/netfilter}
      {{- end }}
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
      {{- include "weft.cniVolumes" . | nindent 6 }}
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
{{- end }}
