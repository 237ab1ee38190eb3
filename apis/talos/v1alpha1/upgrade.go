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
	// Unlike the Talos version, the Kubernetes version is always set. So it counts only if the status shows that an upgrade has begun.
	kubernetesUnfinished := status.Kubernetes != nil && !status.Kubernetes.reached(c.Spec.KubernetesVersion)
	// Components is set only while some Kubernetes component, such as the kubelet, differs in version from the spec.
	componentsDiffer := status.Components != nil
	return componentsDiffer || kubernetesUnfinished
}

func (p *UpgradeProgress) reached(version string) bool {
	complete := p != nil && p.Phase == UpgradeComplete
	return complete && p.Version == version
}
