package v1alpha1

// UpgradeUnfinished reports whether the spec has a version of Talos or Kubernetes whose upgrade is not known to be complete.
func (c *TalosCluster) UpgradeUnfinished() bool {
	var status ClusterUpgradeStatus
	if c.Status.Upgrade != nil {
		status = *c.Status.Upgrade
	}
	if target := c.Spec.Upgrade.TalosVersion; target != "" && !status.Talos.reached(target) {
		return true
	}
	behind := status.Kubernetes != nil && !status.Kubernetes.reached(c.Spec.KubernetesVersion)
	return status.Components != nil || behind
}

func (p *UpgradeProgress) reached(version string) bool {
	complete := p != nil && p.Phase == UpgradeComplete
	return complete && p.Version == version
}
