# Removes from every node what Weave Net left there when it was deleted: its links, its
# masquerading, its CNI programs and configuration, and its database.
# See docs/migrate/weave.md. Weft and its pods are not touched.
#
#   kubectl -n kube-system delete ds weave-net
#   kubectl apply -f clean-weave.yaml
#   kubectl -n weft-clean rollout status ds/weft-clean    every node is clean
#   kubectl delete -f clean-weave.yaml
#
# Nothing is removed from a node while Weave runs there, or has a pod there. The pod of this file
# then fails and tries again: kubectl -n weft-clean logs ds/weft-clean -c node --all-pods says why.
# After an upgrade, replace the two images below with the image that the nodes have now.
apiVersion: v1
kind: Namespace
metadata:
  name: weft-clean
  labels:
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: weft-clean
  namespace: weft-clean
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: weft-clean
  namespace: weft-clean
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: weft-clean}
  updateStrategy:
    rollingUpdate: {maxUnavailable: 100%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: weft-clean}
    spec:
      serviceAccountName: weft-clean
      automountServiceAccountToken: false
      enableServiceLinks: false
      hostNetwork: true
      # Nodes that are full of pods, or short of memory, must be cleaned too.
      priorityClassName: system-node-critical
      tolerations:
      - operator: Exists
      nodeSelector:
        kubernetes.io/os: linux
      terminationGracePeriodSeconds: 1
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      # A pod is Running, and Ready, while its node is clean. The first container cleans the node.
      # The second watches that Weave does not come back.
      initContainers:
      - name: node
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
        command: [/usr/bin/weftctl, migrate, clean, --host-root=/host]
        securityContext:
          runAsUser: 0
          runAsGroup: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN]}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        # The parent is mounted, so that /var/lib/weave itself can be removed.
        - {name: lib, mountPath: /host/var/lib}
        - {name: cni-conf, mountPath: /host/etc/cni/net.d}
        - {name: cni-bin, mountPath: /host/opt/cni/bin}
      containers:
      - name: done
        image: localhost/weft:0.2.0
        imagePullPolicy: IfNotPresent
        command: [/usr/bin/weftctl, migrate, clean, --watch]
        securityContext:
          runAsUser: 6786
          runAsGroup: 6786
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        terminationMessagePolicy: FallbackToLogsOnError
      volumes:
      - name: lib
        hostPath: {path: /var/lib, type: Directory}
      - name: cni-conf
        hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}
      - name: cni-bin
        hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}
