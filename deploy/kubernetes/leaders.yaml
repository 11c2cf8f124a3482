# Optional: only the nodes named below may keep the ledger. Without this file, an intruder on any
# node can take the Lease, and then decide which node gets the traffic of which addresses.
#
# Write the names of two or more nodes that you trust and that stay, such as those of the control
# plane. Then: kubectl apply -f leaders.yaml. While none of them runs, no new node gets addresses.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: weft-leaders
spec:
  variables:
  - name: leaders
    expression: "['first-node', 'second-node']"
  failurePolicy: Fail
  matchConstraints:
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
  # A refused dry run shows the leader that the ledger is guarded (see weft.yaml).
  - expression: >-
      !request.dryRun &&
      request.userInfo.extra[?'authentication.kubernetes.io/node-name'].orValue([])
      .exists(node, node in variables.leaders)
    message: this node is not among the leaders
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: weft-leaders
spec:
  policyName: weft-leaders
  validationActions: [Deny]
