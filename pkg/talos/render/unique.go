package render

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Claim is a value that must be unique in the cluster.
type Claim struct {
	// What is "host name" or "address".
	What string
	// Value is a host name without its domain, because that is the name of the Node, or an address without its prefix length.
	Value string

	network netip.Prefix
}

// Same reports whether two claims are for the same value.
func (c Claim) Same(other Claim) bool { return c.What == other.What && c.Value == other.Value }

// FieldIn returns the field of a machine that makes the claim.
func (c Claim) FieldIn(spec *v1alpha1.TalosMachineSpec) string {
	if network := spec.Network; network != nil {
		if slices.ContainsFunc(appendHostname(nil, network.Hostname), c.Same) {
			return "spec.network.hostname"
		}
		for i, link := range network.Links {
			for j, address := range link.Addresses {
				if slices.ContainsFunc(appendAddress(nil, address), c.Same) {
					return fmt.Sprintf("spec.network.links[%d].addresses[%d]", i, j)
				}
			}
		}
	}
	return "spec.configPatches"
}

// networkFields contains all fields that set host names and addresses, in the machine section and in separate documents.
type networkFields struct {
	Kind      string
	Name      string
	Hostname  string
	Addresses []struct{ Address string }
	Machine   struct {
		Network struct {
			Hostname   string
			Interfaces []struct {
				Interface string
				Dummy     bool
				Addresses []string
			}
		}
	}
}

// ClaimsOf returns the host name and the static addresses in a configuration. Addresses of the loopback interface and of dummy links
// may be the same on several machines (anycast), and so may virtual ones.
func ClaimsOf(config []byte) []Claim {
	var out []Claim
	for decoder := yaml.NewDecoder(bytes.NewReader(config)); ; {
		var document yaml.Node
		if decoder.Decode(&document) != nil {
			return out
		}
		var set networkFields
		_ = document.Decode(&set) // ignore values of other types; the rest is decoded
		switch set.Kind {
		case "HostnameConfig":
			out = appendHostname(out, set.Hostname)
		case "LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig":
			for _, address := range set.Addresses {
				if set.Name != "lo" {
					out = appendAddress(out, address.Address)
				}
			}
		case "":
			out = appendHostname(out, set.Machine.Network.Hostname)
			for _, link := range set.Machine.Network.Interfaces {
				for _, address := range link.Addresses {
					if link.Interface != "lo" && !link.Dummy {
						out = appendAddress(out, address)
					}
				}
			}
		}
	}
}

func appendHostname(claims []Claim, hostname string) []Claim {
	if hostname == "" {
		return claims
	}
	name, _, _ := strings.Cut(strings.ToLower(hostname), ".")
	return append(claims, Claim{What: "host name", Value: name})
}

func appendAddress(claims []Claim, address string) []Claim {
	// A link-local address is only unique on its link.
	if prefix, err := netip.ParsePrefix(address); err == nil && !prefix.Addr().IsLinkLocalUnicast() {
		return append(claims, Claim{What: "address", Value: prefix.Addr().String(), network: prefix.Masked()})
	}
	return claims
}

// inClusterNetwork leaves out the addresses of field networks: the PLC port of each machine may have the same address.
// If an address is in the network of the machine's endpoint, only addresses of that network count.
func inClusterNetwork(claims []Claim, endpoint string) []Claim {
	at, err := netip.ParseAddr(endpoint)
	inNetwork := func(c Claim) bool { return c.network.Contains(at) }
	if err != nil || !slices.ContainsFunc(claims, inNetwork) {
		return claims
	}
	return slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return c.network.IsValid() && !inNetwork(c) })
}

// Duplicate returns the first claim of in.Machine that another approved machine of in.Machines also makes, and that machine. Both are nil
// if all claims are unique. A machine without static addresses claims its endpoint.
func Duplicate(claims []Claim, in Input) (*Claim, *v1alpha1.TalosMachine) {
	claims = inClusterNetwork(claims, in.Machine.Spec.Endpoint)
	if len(claims) == 0 {
		return nil, nil
	}
	for _, other := range in.Machines {
		if other.Name == in.Machine.Name || other.Spec.ClusterRef.Name != in.Cluster.Name || !ptr.Deref(other.Spec.Approved, false) {
			continue
		}
		otherClaims := claimsOfMachine(Input{Cluster: in.Cluster, Machine: other, Secrets: in.Secrets})
		for _, claim := range claims {
			if slices.ContainsFunc(otherClaims, claim.Same) {
				return &claim, other
			}
		}
	}
	return nil, nil
}

func claimsOfMachine(in Input) []Claim {
	preview, err := Preview(in)
	if err != nil {
		// The machine keeps the values of its approval, whatever is wrong with the patches.
		patch, _ := machinePatch(&in.Machine.Spec, &newestContract)
		preview.Claims = ClaimsOf(patch)
	}
	endpoint := in.Machine.Spec.Endpoint
	claims := inClusterNetwork(preview.Claims, endpoint)
	if endpoint != "" && !slices.ContainsFunc(claims, func(c Claim) bool { return c.What == "address" }) {
		claims = append(claims, Claim{What: "address", Value: endpoint})
	}
	return claims
}
