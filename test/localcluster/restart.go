package localcluster

import (
	"context"
	"slices"
	"syscall"

	"github.com/fieldplane/fieldplane/test/localcluster/child"
)

// RestartAPIServer replaces the kube-apiserver, as an upgrade does, and waits until it is ready. args replace its ExtraArgs.
func (c *Cluster) RestartAPIServer(ctx context.Context, args ...string) error {
	const name = "kube-apiserver"
	c.mu.Lock()
	index := slices.IndexFunc(c.components, func(process *child.Process) bool { return process.Name() == name })
	former := c.components[index]
	c.components = slices.Delete(c.components, index, index+1)
	c.mu.Unlock()
	former.Signal(syscall.SIGKILL)
	<-former.Done()

	if err := c.startProcess(name, append(c.apiserverArgs(), args...)); err != nil {
		return err
	}
	admin, err := c.httpClient()
	if err != nil {
		return err
	}
	return c.waitHealthy(ctx, name, admin, c.URL()+"/readyz")
}

// PauseAPIServer makes the kube-apiserver hang until resume is called.
func (c *Cluster) PauseAPIServer() (resume func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	process := c.components[slices.IndexFunc(c.components, func(process *child.Process) bool { return process.Name() == "kube-apiserver" })]
	process.Signal(syscall.SIGSTOP)
	return func() { process.Signal(syscall.SIGCONT) }
}
