# SPDX-License-Identifier: Apache-2.0
"""Real Kubernetes clusters on this machine, and a fake API server for weft-kube.

    Kubernetes  a control plane and nodes, and kubectl for them        kubernetes.py
    KubeHost    one of its machines, and that machine's agent          host.py
    KubePod     a pod's network, in which commands can run             pods.py

Most tests take their cluster from weft.installed(), and their pods from sample.py or workloads.py.
test/tools/build-kube builds Kubernetes once (cache.py), and test/tools/kube-lab starts a cluster
to look around in.
"""
