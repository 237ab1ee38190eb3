// Package devices has the commands about field devices, and their rows in the state of the plant.
package devices

import (
	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
)

// Commands returns the commands device and profile with their verbs.
func Commands(env connection.Environment) []*cobra.Command {
	device := &cobra.Command{Use: "device", Short: "Discover, add and diagnose field devices"}
	device.AddCommand(newScanCommand(env), newAddCommand(env), newChannelsCommand(env), newDoctorCommand(env), newTrustCommand(env),
		newClientCertificateCommand(env), newAcceptCommand(env), newOutOfServiceCommand(env), newImportCommand(env), newExportCommand(env))
	profile := &cobra.Command{Use: "profile", Short: "List and show the included DeviceProfiles", Long: profileLong}
	profile.AddCommand(newProfileListCommand(env), newProfileShowCommand(env))
	return []*cobra.Command{device, profile}
}
