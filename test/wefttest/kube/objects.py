# SPDX-License-Identifier: Apache-2.0
"""Kubernetes objects, written short. wefttest.policies has those for network policy."""

from wefttest import policies
from wefttest.kube.pods import HTTP_PORT

AGNHOST, PAUSE = "weft.test/agnhost:1", "weft.test/pause:1"
SERVE = ("/agnhost", "netexec", f"--http-port={HTTP_PORT}", "--udp-port=-1")


def namespace(name, **labels):
    """With the account that a pod needs, for which it would wait otherwise."""
    return [policies.namespace(name, **labels),
            {"apiVersion": "v1", "kind": "ServiceAccount",
             "metadata": {"name": "default", "namespace": name}}]


def container(*command, **more):
    """Without a command it does nothing."""
    return {"name": "it", "image": AGNHOST if command else PAUSE, "imagePullPolicy": "Never",
            "command": command, "terminationMessagePolicy": "FallbackToLogsOnError", **more}


def pod(ns, name, node, labels, its_container, **spec):
    return {"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": ns, "labels": labels},
            "spec": {"nodeName": node, "restartPolicy": "Never", "containers": [its_container],
                     "automountServiceAccountToken": False, "terminationGracePeriodSeconds": 0,
                     **spec}}


def workload(kind, ns, name, its_container, replicas=None, **pod_spec):
    """A Deployment or a DaemonSet, whose pods have the label app=NAME."""
    spec = {"selector": policies.select(app=name),
            "template": {"metadata": {"labels": {"app": name}},
                         "spec": {"containers": [its_container], **pod_spec}}}
    if replicas:
        spec["replicas"] = replicas
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "namespace": ns},
            "spec": spec}


def service(ns, name, ports, app=None, **spec):
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": ns},
            "spec": {"selector": {"app": app or name}, "ports": ports, **spec}}


def port(number, protocol="TCP", **more):
    """Of a Service."""
    return {"name": f"p{number}", "port": number, "protocol": protocol, **more}


def webhook(name, resource, operations, **more):
    """A validating webhook for one resource of the core API."""
    return {"apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration", "metadata": {"name": name},
            "webhooks": [{"name": f"{name}.weft.test", "admissionReviewVersions": ["v1"],
                          "sideEffects": "None", "failurePolicy": "Fail",
                          "rules": [{"apiGroups": [""], "apiVersions": ["v1"],
                                     "operations": operations, "resources": [resource]}],
                          **more}]}
