package permissionrules

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// rule applies to the creations and updates of one path. It has either needs or onlyServer.
type rule struct {
	resource    schema.GroupResource
	subresource string
	needs       needs
	// onlyServer refuses all users, whatever permissions they have. The only exception is the heartbeat of a simulator.
	onlyServer bool
}

// rules returns all rules. Each function toX returns the additional permissions that a user needs to do X.
func rules() []rule {
	return []rule{
		{resource: physical.Resource("devicescans"), needs: forBody(toScan)},
		{resource: physical.Resource("units"), needs: forBody(toPublish)},
		{resource: talos.Resource("talosclusters"), subresource: talos.SubresourceKubeconfig, needs: forBody(toGetKubeconfig)},
		{resource: talos.Resource("talosclusters"), subresource: talos.SubresourceTalosconfig, needs: forBody(toGetTalosconfig)},
		{resource: talos.Resource("talosmachines"), subresource: "consent", needs: forBody(toConsent)},

		// Only the server may write the following paths. Otherwise a user could hide a fault, end a hold, make the server bootstrap a
		// second etcd or send a configuration again, or show false hardware to an approver.
		{resource: physical.Resource("units"), subresource: "status", onlyServer: true},
		{resource: physical.Resource("iomodules"), subresource: "status", onlyServer: true},
		{resource: physical.Resource("controllers"), subresource: "status", onlyServer: true},
		{resource: physical.Resource("devicescans"), subresource: "status", onlyServer: true},
		{resource: talos.Resource("talosclusters"), subresource: "status", onlyServer: true},
		{resource: talos.Resource("talosmachines"), subresource: "status", onlyServer: true},
		{resource: physical.Resource("alarms"), onlyServer: true},
	}
}

// isHeartbeat reports whether a write of a Controller's status keeps its phase and its Node, which decide where probes run.
// A simulator sends such writes to show that it is alive.
func isHeartbeat(a admission.Attributes) bool {
	sent, isController := a.GetObject().(*physical.Controller)
	stored, exists := a.GetOldObject().(*physical.Controller)
	if !isController || !exists {
		return false
	}
	return sent.Status.Phase == stored.Status.Phase && sent.Status.NodeName == stored.Status.NodeName
}

// toScan guards new scans, because they connect to devices that no IOModule declares.
func toScan(_ *physical.DeviceScan, a admission.Attributes) []request.Permission {
	if a.GetOperation() != admission.Create {
		return nil
	}
	// A permission for one name would not limit what is scanned, so the user needs it for the namespace.
	return []request.Permission{{Verb: "scan", To: "look for devices"}}
}

// toPublish guards a new or changed spec.publish, because published values are no longer protected by RBAC.
func toPublish(unit *physical.Unit, a admission.Attributes) []request.Permission {
	stored, exists := a.GetOldObject().(*physical.Unit)
	unchanged := exists && equality.Semantic.DeepEqual(stored.Spec.Publish, unit.Spec.Publish)
	if unit.Spec.Publish == nil || unchanged {
		return nil
	}
	return []request.Permission{
		{Verb: "watch", Subresource: "tags", Name: unit.Name, To: fmt.Sprintf("set spec.publish of Unit %q", unit.Name)},
	}
}

// toGetKubeconfig guards only groups. Without them, the credentials have the permissions of the user's own name.
func toGetKubeconfig(body *talos.AccessRequest, a admission.Attributes) []request.Permission {
	return toEscalate(body.Spec.Groups, a)
}

// toGetTalosconfig requires a cluster-wide permission for every Talos role. Even os:reader can read the logs of all pods, and the token
// that lets a client join the cluster as any Node. Roles other than the default also need the verb escalate.
func toGetTalosconfig(body *talos.AccessRequest, a admission.Attributes) []request.Permission {
	create := onCluster(a, "create", "get a talosconfig")
	roles := slices.DeleteFunc(slices.Clone(body.Spec.Groups), func(role string) bool { return role == talos.DefaultTalosRole })
	return append([]request.Permission{create}, toEscalate(roles, a)...)
}

func toEscalate(groups []string, a admission.Attributes) []request.Permission {
	if len(groups) == 0 {
		return nil
	}
	escalate := onCluster(a, "escalate", fmt.Sprintf("get a %s with %q", a.GetSubresource(), groups))
	escalate.Cause = talos.CauseEscalationRefused
	return []request.Permission{escalate}
}

// onCluster returns a permission for credentials that can lead to full control of a TalosCluster. That cluster may be the host cluster, so
// the permission counts only if the user has it for all namespaces.
func onCluster(a admission.Attributes, verb, to string) request.Permission {
	return request.Permission{Verb: verb, Subresource: a.GetSubresource(), Name: a.GetName(), AllNamespaces: true, To: to}
}

// toConsent requires the override verb in each namespace that a consent names. The server may then hold the Units there, or let them run
// while it cannot hold them.
func toConsent(body *talos.ConsentRequest, _ admission.Attributes) []request.Permission {
	var permissions []request.Permission
	for _, namespace := range body.Spec.Consent.Namespaces {
		permissions = append(permissions, request.Permission{
			Verb: request.OverrideVerb, Group: physical.GroupName, Resource: "units", Subresource: "command",
			Namespace: namespace, To: "give consent for its Units",
		})
	}
	return permissions
}
