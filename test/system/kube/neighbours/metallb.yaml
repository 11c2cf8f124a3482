# Only n1 announces the first address, so that its traffic must cross Weft to the server on n2.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: cluster, namespace: metallb-system}
spec: {addresses: [10.99.0.200/32]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: cluster, namespace: metallb-system}
spec:
  ipAddressPools: [cluster]
  nodeSelectors: [{matchLabels: {kubernetes.io/hostname: n1}}]
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: local, namespace: metallb-system}
spec: {addresses: [10.99.0.201/32]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: local, namespace: metallb-system}
spec: {ipAddressPools: [local]}
