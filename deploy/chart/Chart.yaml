apiVersion: v2
name: weft
description: A pod network with network policy and encryption
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.30.0-0"
