{{- if .Values.reset }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: weft-reset
  namespace: {{ toYaml .Release.Namespace }}
automountServiceAccountToken: false
---
# These rights exist only while this file is applied.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weft-reset
rules:
# Find out who set the condition.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
# Remove it, if Weft did.
- apiGroups: [""]
  resources: [nodes/status]
  verbs: [patch]
# Find out whether Weft is deleted.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  resourceNames: [weft]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: weft-reset
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: weft-reset
subjects:
- {kind: ServiceAccount, name: weft-reset, namespace: {{ toYaml .Release.Namespace }}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: weft-reset
  namespace: {{ toYaml .Release.Namespace }}
  {{- with .Values.labels }}
  labels: {{ toJson . }}
  {{- end }}
  {{- with .Values.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: weft-reset}
  updateStrategy:
    # Helm 3 would not wait for as many nodes as may be unavailable.
    rollingUpdate: {maxUnavailable: 0, maxSurge: 100%}
  template:
    metadata:
      labels:
        {{- include "weft.merged" (list .Values.podLabels
          "app.kubernetes.io/name" "weft-reset") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      serviceAccountName: weft-reset
      automountServiceAccountToken: false
      enableServiceLinks: false
      hostNetwork: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- include "weft.scheduling" . | nindent 6 }}
      terminationGracePeriodSeconds: 1
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      # A pod is Running, and Ready, while its node is clean. The first container waits until Weft
      # is deleted, and removes the Node's condition. The second cleans the node. The third watches
      # that it stays clean.
      initContainers:
      - name: condition
        {{- include "weft.image" . | nindent 8 }}
        command: [/usr/sbin/weft-kube]
        args: [--reset]
        env:
        - name: WEFT_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        {{- with .Values.apiServer }}
        - {name: WEFT_API_SERVER, value: {{ quote . }}}
        {{- end }}
        securityContext:
          runAsUser: 6786
          runAsGroup: 6786
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - name: token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      - name: node
        {{- include "weft.image" . | nindent 8 }}
        # By force, because the whole cluster goes, including its last ledger.
        args: [--reset=force]
        env:
        # The parents are mounted, so that the directories themselves can be removed.
        - {name: WEFT_STATE, value: /host/lib/weft}
        - {name: WEFT_RUN, value: /host/run/weft}
        - {name: WEFT_CNI_BIN_DIR, value: /host/bin}
        - {name: WEFT_CNI_CONF_DIR, value: /host/conf}
        securityContext:
          runAsUser: 0
          runAsGroup: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN, CHOWN, DAC_OVERRIDE, SETGID, SETUID]}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: lib, mountPath: /host/lib}
        - {name: run, mountPath: /host/run}
        - {name: cni-conf, mountPath: /host/conf}
        - {name: cni-bin, mountPath: /host/bin}
        - {name: netfilter, mountPath: /run/weft-netfilter}
      containers:
      - name: done
        {{- include "weft.image" . | nindent 8 }}
        args: [--reset=watch]
        env:
        - {name: WEFT_STATE, value: /host/lib/weft}
        securityContext:
          # weftd's user, who alone may look into that directory.
          runAsUser: 60785
          runAsGroup: 60785
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {name: lib, mountPath: /host/lib, readOnly: true}
      volumes:
      # To restore the sysctls that weft-fast has raised.
      - name: netfilter
        hostPath: {path: /proc/sys/net/netfilter}
      - name: lib
        hostPath: {path: /var/lib, type: Directory}
      - name: run
        hostPath: {path: /run, type: Directory}
      {{- include "weft.cniVolumes" . | nindent 6 }}
      # For weft-kube alone.
      - name: token
        projected:
          defaultMode: 0444
          sources:
          - serviceAccountToken: {path: token, expirationSeconds: 3607}
          - configMap:
              name: kube-root-ca.crt
              items: [{key: ca.crt, path: ca.crt}]
          - downwardAPI:
              items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
{{- end }}
