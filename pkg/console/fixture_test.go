package console

import (
	"context"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

var now = plugintest.Now()

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "site-a", Name: name} }

func mixer(name string, edits ...func(*physical.Unit)) *physical.Unit {
	unit := plugintest.Mixer(edits...)
	unit.Name = name
	return unit
}

// operatorOf returns the connection of a user who has all permissions.
func operatorOf(ctx context.Context, server *fake.Clientset) *cluster {
	all := []string{"*"}
	return newCluster(ctx, frontend.RealTimers(), frontend.Target{Client: server, Live: frontend.Live{
		Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
			rules := []authorizationv1.ResourceRule{{Verbs: all, APIGroups: all, Resources: all}}
			return authorizationv1.SubjectRulesReviewStatus{ResourceRules: rules}, nil
		},
	}})
}

// siteOf waits until the objects of site-a are read, and returns them.
func siteOf(c *cluster) *snapshot.Site {
	for {
		current, changed := c.follow("site-a").Snapshot()
		if current.Synced {
			return current
		}
		<-changed
	}
}

func device(name string, state physical.ModuleState) *physical.IOModule {
	module := &physical.IOModule{ObjectMeta: named(name), Status: physical.IOModuleStatus{State: state}}
	module.Spec = physical.IOModuleSpec{Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"}}
	return module
}

func partOf(unit string, tags ...physical.Tag) *physical.ControlModule {
	part := &physical.ControlModule{ObjectMeta: named(unit), Spec: physical.ControlModuleSpec{Tags: tags}}
	part.Spec.UnitRef.Name = unit
	return part
}

func tagOf(name, device string) physical.Tag {
	return physical.Tag{
		Name: name, IOModuleRef: physical.IOModuleReference{Name: device}, Address: "holding:0", DataType: physical.DataTypeUint16,
		Access: physical.AccessReadWrite,
	}
}
