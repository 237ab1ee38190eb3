package fast

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Disturb implements robustness.Form.
func (c *Cluster) Disturb(_ context.Context, d history.Disturbance) (end func(), err error) {
	switch {
	case d.Program == history.Server && d.Kind == history.Frozen:
		return c.server.Load().freeze(), nil
	case d.Kind == history.BackedUp:
		c.backup.revisions, _ = c.store.snapshot()
		return func() {}, nil
	case d.Kind == history.Restored:
		c.server.Load().end(true)
		return c.restore, nil
	case d.Kind == history.Upgraded:
		c.server.Load().end(true)
		c.release.Add(1)
		return c.startServer, nil
	case d.Program == history.Server:
		c.server.Load().end(d.Kind == history.Terminated)
		return c.startServer, nil
	case d.Kind == history.NewerConfig:
		c.newerConfig.current.Store(&d)
		return func() { c.newerConfig.current.Store(nil) }, nil
	case d.Kind == history.NewerMessages:
		c.newerMessages.current.Store(&d)
		return func() { c.newerMessages.current.Store(nil) }, nil
	}
	var repair func()
	c.kubelet.locked(func() { repair = c.kubelet.disturb(d) })
	return func() { c.kubelet.locked(repair) }, nil
}

// Connected reports whether the program of a disturbance has an open connection to an endpoint.
func (c *Cluster) Connected(d history.Disturbance, endpoint string) (connected bool) {
	c.kubelet.locked(func() {
		target := c.kubelet.targetOf(d)
		connected = target != nil && target.program.connected(endpoint)
	})
	return connected
}

// targetOf returns the oldest pod of the disturbance's program, or nil.
func (k *kubelet) targetOf(d history.Disturbance) (target *sandbox) {
	for _, s := range k.sandboxes {
		if s.program != nil && affects(d, s.pod) && (target == nil || s.pod.CreationTimestamp.Before(&target.pod.CreationTimestamp)) {
			target = s
		}
	}
	return target
}

func (k *kubelet) disturb(d history.Disturbance) (end func()) {
	if d.Kind == history.PowerCut {
		return k.lose(k.nodes...)
	}
	if d.Kind == history.LateConfig {
		k.mountPeriod = busyMountPeriod
		return func() { k.mountPeriod = 0 }
	}
	target := k.targetOf(d)
	if target == nil {
		return func() {}
	}
	program := target.program
	switch d.Kind {
	case history.Killed:
		program.kill()
		return target.kill
	case history.Hangs:
		program.hang()
		return target.kill
	case history.Frozen:
		return program.freeze()
	case history.CutOff:
		program.setCutOff(true)
		return func() { program.setCutOff(false) }
	case history.Deleted:
		_ = k.cluster.host.CoreV1().Pods(d.Namespace).Delete(k.cluster.ctx, target.pod.Name, metav1.DeleteOptions{})
		return func() {}
	case history.NodeLost:
		return k.lose(target.node)
	case history.Drained:
		return k.drain(target.node, d.Variant%2 == 0)
	}
	panic("unknown disturbance: " + d.Kind)
}

// lose turns nodes off. They start again at the end.
func (k *kubelet) lose(nodes ...*node) (end func()) {
	for _, n := range nodes {
		n.lostAt = time.Now()
	}
	var lost []*sandbox
	for _, s := range k.sandboxes {
		if slices.Contains(nodes, s.node) && s.program != nil {
			s.program.hang()
			lost = append(lost, s)
		}
	}
	return func() {
		for _, n := range nodes {
			n.lostAt = time.Time{}
		}
		for _, s := range lost {
			s.kill()
		}
	}
}

// drain cordons a node, or only gives it the label for maintenance.
func (k *kubelet) drain(n *node, cordon bool) (end func()) {
	n.cordoned = cordon
	n.inMaintenance = !cordon
	k.updateNode(n)
	return func() {
		n.cordoned = false
		n.inMaintenance = false
		k.updateNode(n)
	}
}

// affects reports whether a pod runs the program of a disturbance.
func affects(d history.Disturbance, pod *corev1.Pod) bool {
	if pod.Namespace != d.Namespace {
		return false
	}
	if d.Program == history.Probe {
		return podspec.IsProbe(pod)
	}
	return pod.Annotations[podspec.UnitAnnotation] == d.Unit
}
