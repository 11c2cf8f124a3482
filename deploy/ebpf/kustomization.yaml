# A component for any overlay (docs/install/overlays.md): it adds weft-fast, which loads eBPF
# programs for the agent. Its capabilities let it read the kernel's memory, so it is as trusted as
# root. On a node where it cannot load them, pods work as without it. See docs/guides/fast-path.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |-
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: weft, namespace: weft}
    spec:
      template:
        spec:
          containers:
          - name: weftd
            env:
            - {name: WEFT_FAST_PATH, value: ebpf}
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
            # The programs' memory counts here: 120 KiB for each processor.
            resources:
              requests: {cpu: 1m, memory: 8Mi}
              limits: {memory: 256Mi}
            terminationMessagePolicy: FallbackToLogsOnError
            volumeMounts:
            - {name: run, mountPath: /run/weft, readOnly: true}
