# Traefik in front of db. It keeps no idle connections, so that policy judges every request.
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: sample}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: traefik, namespace: sample}]
---
apiVersion: v1
kind: Pod
metadata: {name: traefik, namespace: sample, labels: {app: traefik}}
spec:
  nodeName: n1
  serviceAccountName: traefik
  containers:
  - name: traefik
    image: weft.test/traefik:1
    imagePullPolicy: Never
    args:
    - --providers.kubernetesingress
    - --entrypoints.web.address=:8000
    - --serverstransport.maxidleconnsperhost=-1
    - --global.checknewversion=false
    ports: [{containerPort: 8000, hostPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: db, namespace: sample}
spec:
  rules:
  - http:
      paths: [{path: /, pathType: Prefix, backend: {service: {name: db, port: {number: 8080}}}}]
