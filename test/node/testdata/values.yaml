imagePullSecrets:
- name: registry
networkPolicies:
  enabled: true
  deviceNetworks: [198.18.0.1/32]
  namespaces: [site]
storage:
  local:
    node: node-1
