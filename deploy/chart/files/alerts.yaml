# Weft's alerts, as a rule file of Prometheus: see docs/operate/monitoring.md.
# They expect one job for each cluster, whose name begins with "weft", and the node's name as the
# label `instance`. A scrape interval of one minute at most is enough.
groups:
- name: weft
  interval: 15s
  rules:
  # ---- The faults of docs/reference/faults.md. An agent lists a cause before its symptoms, so
  # only its first fault of each culprit counts. An agent that is alone knows nothing of the others.
  # NodeDown and NotReady cover the nodes that are away or not ready.
  - record: weft:fault:witnesses
    expr: >-
      count by (job, code, culprit, effect) (
        bottomk by (job, instance, culprit) (1, weft_fault{code!~"down|silent|not-ready"})
        unless on (job, instance) weft_verdict{code="alone"})
  # Where the agents disagree about a culprit, most of them decide. A reboot of the leader and a
  # rolling change of WEFT_ENCRYPT get five minutes.
  - record: weft:fault
    expr: >-
      weft:fault:witnesses
      == on (job, culprit) group_left max by (job, culprit) (weft:fault:witnesses)
      and weft:fault:witnesses offset 45s
      unless (weft:fault:witnesses{code=~"leader-missing|no-public-node|no-encryption|in-clear"}
        unless weft:fault:witnesses offset 5m)
  - alert: Fault
    expr: >-
      (weft:fault unless on (job, code) count by (job, code) (weft:fault) > 3)
      or label_replace(count by (job, code, effect) (weft:fault) > 3,
        "culprit", "many nodes", "", "")
    labels: {severity: critical}
    annotations:
      summary: "Weft: {{ $labels.code }} at {{ $labels.culprit }}: {{ $labels.effect }}"
      description: >-
        Run the command there for the evidence and the cure, or on any node if that one is away.
        docs/reference/faults.md explains the code {{ $labels.code }}.
      run: weftctl status
  # NodeDown and Spoofing cover two codes.
  - alert: Warning
    expr: count by (job, code) (weft_verdict{code!~"well|off|spoofing"} == 0)
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Weft: the warning {{ $labels.code }} on {{ $value }} of the nodes"
      description: >-
        The query weft_verdict lists them. Run the command on one.
        docs/reference/faults.md explains the code {{ $labels.code }}.
      run: weftctl status

  # ---- Troubles of single nodes. Each rule asks that the trouble has lasted on one node: `for`
  # on a sum would add up the restarts of a rolling upgrade.
  - record: weft:trouble
    labels: {trouble: NodeDown}
    expr: >-
      max by (job, instance) (max_over_time(up{job=~"weft.*"}[5m])) == 0
      and on (job, instance) up{job=~"weft.*"} offset 5m
      and on (job, instance) up{job=~"weft.*"}
  # The agents miss a node that Prometheus reaches, or does not know.
  - record: weft:trouble
    labels: {trouble: NodeDown, instance: a node}
    expr: >-
      max by (job) (weft_peers_longest_down_seconds) > 7 * 60
      unless on (job) max_over_time(weft:trouble{trouble="NodeDown", instance!="a node"}[5m])
  - record: weft:trouble
    labels: {trouble: NotReady}
    expr: >-
      max by (job, instance) (max_over_time(weft_ready[5m])) == 0
      and on (job, instance) weft_ready offset 5m
      and on (job, instance) weft_ready
      unless on (job, instance) (weft_verdict and on (job, code) weft:fault:witnesses)
  # In a busy cluster some node is always a version behind, but none for 3 minutes.
  - record: weft:trouble
    labels: {trouble: LedgerApart}
    expr: >-
      max by (job, instance) (max_over_time(weft_ledger_version[3m]))
      < on (job) group_left max by (job) (weft_ledger_version offset 3m)
      and on (job, instance) weft_ledger_version offset 3m > 0
      and on (job, instance) weft_ledger_version > 0
      < on (job) group_left max by (job) (weft_ledger_version)
  # One flush of a thousand routes is no storm, so this counts the occasions.
  - record: weft:trouble
    labels: {trouble: RepairStorm}
    expr: max by (job, instance) (changes(weft_repairs_total[15m])) >= 5
  - record: weft:slow_adds:ratio10m
    expr: >-
      1 - sum by (job, instance) (rate(weft_cni_seconds_bucket{command="add", le="0.5"}[10m]))
      / (sum by (job, instance) (rate(weft_cni_seconds_count{command="add"}[10m])) > 0)
  # Twice, because a node that starts gets all its pods at once.
  - record: weft:trouble
    labels: {trouble: CniSlow}
    expr: weft:slow_adds:ratio10m > 0.25 and weft:slow_adds:ratio10m offset 15m > 0.25
  - record: weft:trouble
    labels: {trouble: Spoofing}
    expr: >-
      sum by (job, instance) (increase(weft_dropped_packets_total{reason=~"spoofed|forged"}[10m]))
      > 20
  # Three quarters of the DaemonSet's limit.
  - record: weft:trouble
    labels: {trouble: AgentMemory}
    expr: >-
      min by (job, instance) (min_over_time(process_resident_memory_bytes{job=~"weft.*"}[10m]))
      > 192 * 1024 * 1024
      and on (job, instance) process_resident_memory_bytes{job=~"weft.*"} offset 10m

  # A trouble of more than three nodes is one alert. The query weft:trouble lists them.
  - record: weft:trouble:named
    expr: >-
      (weft:trouble unless on (job, trouble) count by (job, trouble) (weft:trouble) > 3)
      or label_replace(count by (job, trouble) (weft:trouble) > 3, "instance", "many nodes", "", "")

  - alert: NodeDown
    expr: weft:trouble:named{trouble="NodeDown"}
    labels: {severity: warning}
    annotations:
      summary: "Weft: no answer from {{ $labels.instance }} for 5 minutes"
      description: >-
        Run the command on any other node. A node that is gone for good keeps its addresses until
        'weftctl forget NODE'. If all peers are alive, only Prometheus cannot reach TCP 6786 there.
      run: weftctl peers
  - alert: NotReady
    expr: weft:trouble:named{trouble="NotReady"}
    labels: {severity: critical}
    annotations:
      summary: "Weft: no new pod can start on {{ $labels.instance }}"
      description: This has lasted for 5 minutes. Run the command there for the reason.
      run: weftctl status
  - alert: LedgerApart
    expr: weft:trouble:named{trouble="LedgerApart"}
    labels: {severity: critical}
    annotations:
      summary: "Weft: the ledger on {{ $labels.instance }} is 3 minutes behind"
      description: >-
        Routes to new blocks are missing there. TCP 6785 may be blocked, or these are two
        clusters. Run the command there and on another node, and compare.
      run: weftctl leader
  - alert: RepairStorm
    expr: weft:trouble:named{trouble="RepairStorm"}
    labels: {severity: warning}
    annotations:
      summary: "Weft: another program keeps changing the network on {{ $labels.instance }}"
      description: The agent has repaired it five times in 15 minutes. Run the command there.
      run: weftctl doctor
  - alert: CniSlow
    expr: weft:trouble:named{trouble="CniSlow"}
    labels: {severity: warning}
    annotations:
      summary: "Weft: new pods wait for their network on {{ $labels.instance }}"
      description: >-
        A quarter of them wait longer than 0.5 s: for an address, for their labels, or for the CPU.
        Run the command there.
      run: weftctl status
  - alert: Spoofing
    expr: weft:trouble:named{trouble="Spoofing"}
    labels: {severity: warning}
    annotations:
      summary: "Weft: packets with false source addresses on {{ $labels.instance }}"
      description: >-
        All are dropped. Run the command there: it says whether they come from that node's pods or
        from outside.
      run: weftctl status
  - alert: AgentMemory
    expr: weft:trouble:named{trouble="AgentMemory"}
    labels: {severity: warning}
    annotations:
      summary: "Weft: the agent on {{ $labels.instance }} uses more than 192 MiB"
      description: >-
        Run the command there, and attach its file to a bug report. Then restart the agent, which
        loses no packet.
      run: weftctl doctor --bundle - >weft-bundle.json

  # ---- Troubles of the whole cluster.
  - alert: AddressesLow
    expr: >-
      max by (job) (
        sum by (job, instance) (weft_blocks{state="free"}) / sum by (job, instance) (weft_blocks)
      ) < 0.1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Weft: less than a tenth of the range of {{ $labels.job }} is free"
      description: >-
        Run the command on any node to see the owners. 'weftctl forget NODE' frees the blocks of a
        node that is gone, and 'weftctl range' makes the range larger.
      run: weftctl ipam
