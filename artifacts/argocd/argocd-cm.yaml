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
    -- Clusters and machines may wait for a long time, so they belong in the last wave.
    local status = obj.status
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, safe = conditions.Ready, conditions.SafeState
    local function health(code, message) return {status = code, message = message} end
    local fault = conditions.ReconcileFailed or conditions.WatchdogFailed or conditions.TransientStateTimeout or conditions.DeviceReplaced
    local halted = status.health == "Failure" or status.reason == "ProgramStopped" or
      (status.reason == "ServerNotRunning" and status.health ~= "Normal")
    local operation, upToDate = status.operation or {}, conditions.UpToDate or {}
    local outdated = upToDate.status == "False" and upToDate.reason ~= "ManifestsNotApplied"
    local failures = {RenderFailed = true, Refused = true, ChangeRefused = true, ImagePullFailed = true, RolledBack = true}

    if safe and safe.status ~= "True" then
      return health(safe.reason == "Pending" and "Progressing" or "Degraded", "The safe state is not confirmed: " .. safe.message)
    elseif status.state == "Held" or status.state == "Aborted" then
      return health("Degraded", "The Unit is " .. status.state)
    elseif status.failedStop and not status.failedStop.clearedAt then
      return health("Degraded", "The stop has failed")
    elseif fault then
      return health("Degraded", fault.message)
    elseif (status.observedGeneration or obj.metadata.generation) < obj.metadata.generation or (ready or {}).reason == "NotObserved" then
      return health("Progressing", "The server has not examined the change yet")
    elseif not ready then
      return health("Suspended", "The machine is not approved, or its cluster is paused")
    elseif obj.spec.paused then
      return health("Suspended", "The cluster is paused")
    elseif conditions.Reconciling then
      -- The reason is Progressing or Suspended.
      return health(conditions.Reconciling.reason, ready.message)
    elseif operation.step == "Failed" then
      return health("Degraded", operation.message)
    elseif operation.step and operation.step ~= "Waiting" and not operation.blockers then
      return health("Progressing", operation.message)
    elseif ready.status ~= "True" then
      local awaitsCluster = {AwaitingBootstrap = true, ChangeUnverified = true, MachineBusy = true}
      local installing = status.phase == "Configuring" or status.phase == "Installing" or awaitsCluster[ready.reason]
      local working = installing or (obj.kind == "DeviceScan" and status.phase == "Running") or ready.reason == "ModuleNotMeasured"
      return health(working and "Progressing" or "Degraded", ready.message)
    elseif halted then
      return health("Degraded", ready.message)
    elseif outdated and failures[upToDate.reason] then
      return health("Degraded", upToDate.message)
    elseif outdated then
      -- The TalosCluster shows whether the machine waits for its turn or for a user.
      return health(upToDate.reason == "Updating" and "Progressing" or "Suspended", upToDate.message)
    elseif (conditions.TaintsApplied or {}).status == "False" then
      return health("Degraded", conditions.TaintsApplied.message)
    end
    return health("Healthy", ready.message)
  resource.customizations.health.physical.fieldplane.dev_ControlModule: *health
  resource.customizations.health.physical.fieldplane.dev_Controller: *health
  resource.customizations.health.physical.fieldplane.dev_DeviceScan: *health
  resource.customizations.health.physical.fieldplane.dev_IOModule: *health
  resource.customizations.health.talos.fieldplane.dev_TalosCluster: *health
  resource.customizations.health.talos.fieldplane.dev_TalosMachine: *health
