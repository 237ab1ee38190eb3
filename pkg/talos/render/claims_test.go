package render

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/schematest"
)

// Req: L-09
func TestEachFieldForAnAddressIsAClaimOrListed(t *testing.T) {
	// The name or the type of a field shows that it may have an IP address.
	candidate := regexp.MustCompile(`(?i:addr|\bcidr|\bip\b|netip\.|vip|network\.prefix)|IP`)
	// These have addresses of other computers, whole networks, or no IP addresses.
	noClaim := regexp.MustCompile(`(?i)(` + strings.Join([]string{
		`\.routes\[\]\.\w+`, `(hardware|permanent)Addr`, `\.routePriority`, `Targets?\[\]`, `\.peers\[\]\.\w+(\[\])?`,
		`VIPConfig\.(link|apiToken)`, `\.vip\.\w+\.apiToken`, `^ResolverConfig\.nameservers\[\]\.address`, `\.extraHostEntries\[\]\.ip`,
		`^RoutingRuleConfig\.(src|dst)`, `^NetworkRuleConfig\.ingress\[\]\.(subnet|except)`, `\.excludeAdvertisedNetworks\[\]`,
		`\.extraAnnouncedEndpoints\[\]`, `\.nodeIP\.validSubnets\[\]`, `\.nodeAddressSortAlgorithm`, `\.duidRaw`,
		`^BGPInstanceConfig\..*`, `^KubeNetworkConfig\..*`, `\.addresses\[\]\.scope`, `^VXLANConfig\.(local|group)`,
		`^StaticEndpointsConfig\.addresses\[\]`, `\.destinationAddresses\[\]`,
	}, "|") + `)$`)
	fields, err := schematest.Fields()
	require.NoError(t, err)
	claimed := 0
	for _, field := range fields {
		isCandidate := candidate.MatchString(field.String() + " " + field.Type.String())
		wanted := isCandidate && !noClaim.MatchString(field.String())
		for _, value := range []string{"10.0.0.7", "10.0.0.7/24"} {
			claims := ClaimsOf(field.Document("eth0.7", value))
			found := slices.ContainsFunc(claims, func(c Claim) bool { return c.What == "address" && c.Value == "10.0.0.7" })
			assert.Equal(t, wanted, found, "%s: %s. Give it a Claim in kinds/table.go, or list it here", field, value)
		}
		if wanted {
			claimed++
		}
	}
	assert.GreaterOrEqual(t, claimed, 15)
}
