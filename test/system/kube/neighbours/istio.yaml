# Istio's installer. It copies the plugin to the node, and appends it to the first CNI list.
apiVersion: v1
kind: ServiceAccount
metadata: {name: istio-cni, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: istio-cni}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: istio-cni, namespace: kube-system}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: istio-cni-node, namespace: kube-system}
spec:
  selector: {matchLabels: {app: istio-cni-node}}
  template:
    metadata: {labels: {app: istio-cni-node}}
    spec:
      serviceAccountName: istio-cni
      containers:
      - name: install-cni
        image: weft.test/istio:1
        imagePullPolicy: Never
        env:
        - {name: POD_NAMESPACE, value: kube-system}
        - {name: REPAIR_ENABLED, value: "false"}
        readinessProbe: {httpGet: {path: /readyz, port: 8000}, periodSeconds: 1}
        volumeMounts:
        - {name: programs, mountPath: /host/opt/cni/bin}
        - {name: lists, mountPath: /host/etc/cni/net.d}
        - {name: run, mountPath: /var/run/istio-cni}
      volumes:
      - {name: programs, hostPath: {path: /opt/cni/bin}}
      - {name: lists, hostPath: {path: /etc/cni/net.d}}
      - {name: run, hostPath: {path: /var/run/istio-cni, type: DirectoryOrCreate}}
