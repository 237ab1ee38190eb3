apiVersion: v2
name: fieldplane
description: One Kubernetes API for the machines and field devices of a plant
type: application
version: 0.1.0
appVersion: 0.1.0
# ValidatingAdmissionPolicy v1.
kubeVersion: ">=1.30.0-0"
home: https://github.com/fieldplane/fieldplane
sources: [https://github.com/fieldplane/fieldplane]
keywords: [talos, modbus, opc-ua, ethernet-ip, isa-88]
