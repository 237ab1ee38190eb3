# Health checks for Argo CD. Without them, it shows a faulted plant as Healthy. Use this file as a patch in kustomize, or run:
#
#   kubectl patch configmap argocd-cm -n argocd --patch-file argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.physical.fieldplane.dev_Unit: &health |
    -- A sync wave waits without limit while an object is Progressing. So a problem that can last is Degraded: the sync fails and retries.
    local status = obj.status
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, safe = conditions.Ready, conditions.SafeState
    local function health(code, message) return {status = code, message = message} end

    if safe and safe.status ~= "True" then
      return health(safe.reason == "Pending" and "Progressing" or "Degraded", "The safe state is not confirmed: " .. safe.message)
    elseif status.state == "Held" or status.state == "Aborted" then
      return health("Degraded", "The Unit is " .. status.state)
    elseif status.failedStop and not status.failedStop.clearedAt then
      return health("Degraded", "The stop has failed")
    elseif conditions.ReconcileFailed then
      return health("Degraded", conditions.ReconcileFailed.message)
    elseif (status.observedGeneration or obj.metadata.generation) < obj.metadata.generation or (ready or {}).reason == "NotObserved" then
      return health("Progressing", "The server has not examined the change yet")
    elseif not ready then
      return health("Suspended", "The machine is not approved, or its cluster is paused")
    elseif ready.status ~= "True" then
      local working = status.phase == "Installing" or (obj.kind == "DeviceScan" and status.phase == "Running")
      return health((working or ready.reason == "ModuleNotMeasured") and "Progressing" or "Degraded", ready.message)
    elseif obj.spec.paused or (obj.spec.upgrade or {}).pauseBeforeNextMachine then
      return health("Suspended", "The cluster or its upgrade is paused")
    end
    return health("Healthy", ready.message)
  resource.customizations.health.physical.fieldplane.dev_ControlModule: *health
  resource.customizations.health.physical.fieldplane.dev_Controller: *health
  resource.customizations.health.physical.fieldplane.dev_DeviceScan: *health
  resource.customizations.health.physical.fieldplane.dev_IOModule: *health
  resource.customizations.health.talos.fieldplane.dev_TalosCluster: *health
  resource.customizations.health.talos.fieldplane.dev_TalosMachine: *health
