# Written by deploy/packaging/render from deploy/chart.
#
# Removes from every node what Weft left there when it was deleted: pods' links, tunnel, routes,
# the nft table, the CNI program and configuration, and the node's state and identity. Removes from
# its Node the condition NetworkUnavailable=False, if Weft set it. Pods that still use the network
# lose it.
#
#   kubectl delete -f weft.yaml
#   kubectl apply -f reset.yaml
#   kubectl -n weft-reset rollout status ds/weft-reset    every node is clean
#   kubectl delete -f reset.yaml
#
# While Weft is still installed, nothing is removed; the pods wait, and their logs say so. Do not
# skip the last step: if Weft is started again on a node, the pod there ends with an error. Delete
# this file's objects before you remove Weft another time.
# After an upgrade, replace the three images below with the image that the nodes have now.
apiVersion: v1
kind: Namespace
metadata:
  name: weft-reset
  labels:
    # A pod network needs the host's network, CAP_NET_ADMIN and four of its directories.
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/audit: privileged
    pod-security.kubernetes.io/warn: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: weft-reset
  namespace: weft-reset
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
- {kind: ServiceAccount, name: weft-reset, namespace: weft-reset}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: weft-reset
  namespace: weft-reset
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: weft-reset}
  updateStrategy:
    # Helm 3 would not wait for as many nodes as may be unavailable.
    rollingUpdate: {maxUnavailable: 0, maxSurge: 100%}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: weft-reset
    spec:
      serviceAccountName: weft-reset
      automountServiceAccountToken: false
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
      terminationGracePeriodSeconds: 1
      securityContext:
        seLinuxOptions:
          level: s0
          type: spc_t
        seccompProfile:
          type: RuntimeDefault
      # A pod is Running, and Ready, while its node is clean. The first container waits until Weft
      # is deleted, and removes the Node's condition. The second cleans the node. The third watches
      # that it stays clean.
      initContainers:
      - name: condition
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
        command: [/usr/sbin/weft-kube]
        args: [--reset]
        env:
        - name: WEFT_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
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
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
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
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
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
      - name: cni-conf
        hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}
      - name: cni-bin
        hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}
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
