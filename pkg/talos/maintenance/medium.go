package maintenance

import (
	"context"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
)

// maxExtensions limits the number of system extensions.
const maxExtensions = 64

// BootMedium has the fields of the API's BootMedium, so that it converts to that type.
type BootMedium struct {
	TalosVersion, Schematic, ImageFactory string
	Extensions                            []string
	SecureBoot                            *bool
	Platform                              string
}

// ReadBuild reads how a node's Talos was built, both in maintenance mode and when configured. It sets neither version nor platform.
// SecureBoot is nil unless the node provides both its security state and its extensions.
func ReadBuild(ctx context.Context, cosi state.State) (BootMedium, error) {
	var medium BootMedium
	// Read the security state first, because Talos sets it after it has listed the extensions. If it exists, an empty list really means
	// that the node has no extensions.
	security, securityErr := safe.StateGetByID[*runtime.SecurityState](ctx, cosi, runtime.SecurityStateID)
	if err := ignoreNotProvided(securityErr); err != nil {
		return medium, err
	}
	list, err := safe.StateListAll[*runtime.ExtensionStatus](ctx, cosi)
	if err != nil {
		return medium, ignoreNotProvided(err)
	}
	if securityErr == nil {
		medium.SecureBoot = new(security.TypedSpec().SecureBoot)
	}
	err = list.ForEachErr(func(extension *runtime.ExtensionStatus) error {
		switch metadata := extension.TypedSpec().Metadata; {
		case metadata.Name == constants.ImageFactorySchematicExtensionName:
			medium.Schematic = apid.Clean(metadata.Version)
			// The author is "Image Factory (URL)". Older factories leave out the URL.
			_, url, _ := strings.Cut(metadata.Author, " (")
			medium.ImageFactory = strings.TrimRight(apid.Clean(url), "/)")
		case metadata.Name == "modules.dep":
			// Skip this entry. It is only an index that Talos adds if other extensions have kernel modules.
		case len(medium.Extensions) < maxExtensions:
			medium.Extensions = append(medium.Extensions, apid.Clean(metadata.Name))
		}
		return nil
	})
	slices.Sort(medium.Extensions)
	return medium, err
}

func readPlatform(ctx context.Context, cosi state.State) (string, error) {
	metadata, err := safe.StateGetByID[*runtime.PlatformMetadata](ctx, cosi, runtime.PlatformMetadataID)
	if err != nil {
		return "", ignoreNotProvided(err)
	}
	return apid.Clean(metadata.TypedSpec().Platform), nil
}
