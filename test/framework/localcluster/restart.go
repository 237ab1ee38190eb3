package localcluster

import (
	"context"
	"os"
	"slices"
	"syscall"

	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// RestartAPIServer replaces the kube-apiserver, as an upgrade does, and waits until it is ready. args replace its ExtraArgs.
func (c *Cluster) RestartAPIServer(ctx context.Context, args ...string) error {
	c.kill("kube-apiserver")
	return c.startAPIServer(ctx, args)
}

// EtcdEndpoint returns the address of etcd.
func (c *Cluster) EtcdEndpoint() string { return "unix://" + c.etcdSocket }

// ReplaceEtcd erases the data of etcd, lets restore create its data directory again, and waits until the API is ready.
func (c *Cluster) ReplaceEtcd(ctx context.Context, restore func(dataDir string) error) error {
	c.kill("kube-apiserver")
	c.kill("etcd")
	if err := os.RemoveAll(c.path("etcd")); err != nil {
		return err
	}
	if err := restore(c.path("etcd")); err != nil {
		return err
	}
	if err := c.startEtcd(ctx); err != nil {
		return err
	}
	return c.startAPIServer(ctx, c.options.ExtraArgs["kube-apiserver"])
}

// kill ends a component, which is then no failure of the cluster.
func (c *Cluster) kill(name string) {
	c.mu.Lock()
	index := slices.IndexFunc(c.components, func(process *child.Process) bool { return process.Name() == name })
	previous := c.components[index]
	c.components = slices.Delete(c.components, index, index+1)
	c.mu.Unlock()
	previous.Signal(syscall.SIGKILL)
	<-previous.Done()
}

func (c *Cluster) startEtcd(ctx context.Context) error {
	if err := c.startComponent("etcd", c.etcdArgs()); err != nil {
		return err
	}
	return c.waitHealthy(ctx, "etcd", c.unixClient(c.etcdSocket), "http://etcd/health")
}

func (c *Cluster) startAPIServer(ctx context.Context, args []string) error {
	const name = "kube-apiserver"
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
