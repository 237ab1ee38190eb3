package machines

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// approveFlags are the unparsed flags that describe an approval. The commands approve, replace and init each offer some of them.
type approveFlags struct {
	role, hostname, disk, diskSelector, fingerprint, dryRun string
	labels, taints                                          []string
	acceptUnverified, acceptShared, yes                     bool
}

// addApprovalFlags adds the flags that approve and replace share.
func (f *approveFlags) addApprovalFlags(set *pflag.FlagSet) {
	f.addMachineFlags(set)
	set.BoolVar(&f.acceptUnverified, "accept-unverified-fingerprint", false,
		"Approve a control plane without a fingerprint from its console. This is recorded")
	set.BoolVar(&f.acceptShared, "accept-shared-hardware", false,
		"Approve a machine that shares its serial number or a MAC address with another. This is recorded")
	set.StringVar(&f.hostname, "hostname", "", "Machine hostname")
	set.StringArrayVar(&f.labels, "label", nil, "Node label, KEY=VALUE; may be repeated")
	set.StringArrayVar(&f.taints, "taint", nil, "Node taint, KEY[=VALUE]:EFFECT; may be repeated")
}

// addMachineFlags adds the flags that approve and init share.
func (f *approveFlags) addMachineFlags(set *pflag.FlagSet) {
	set.StringVar(&f.disk, "install-disk", "", "Install disk, for example /dev/sda. It will be erased")
	set.StringVar(&f.diskSelector, "install-disk-selector", "",
		"Install disk selector, for example wwid=naa.5000c500a1b2c3d4. The keys are "+selectorKeys)
	set.StringVar(&f.fingerprint, "fingerprint", "",
		"Fingerprint from the machine's console. Only a machine with this fingerprint gets the configuration")
}

// parse checks the flags without the server.
func (f approveFlags) parse() (frontend.ApprovalValues, error) {
	values := frontend.ApprovalValues{
		Role: v1alpha1.MachineRole(f.role), Hostname: f.hostname, AcceptUnverified: f.acceptUnverified, AcceptShared: f.acceptShared,
	}
	var err error
	if values.Labels, err = parseLabels(f.labels); err != nil {
		return frontend.ApprovalValues{}, frontend.NewError("--label "+err.Error(),
			"Use the format KEY=VALUE, for example --label line=mixing")
	}
	if values.Taints, err = parseTaints(f.taints); err != nil {
		return frontend.ApprovalValues{}, frontend.NewError("--taint "+err.Error(),
			"Use the format KEY=VALUE:EFFECT, for example --taint plant=mixing:NoSchedule")
	}
	switch {
	case f.disk != "" && f.diskSelector != "":
		return frontend.ApprovalValues{}, frontend.NewError("--install-disk and --install-disk-selector cannot be used together",
			"Use one of them.")
	case f.disk != "":
		values.Install = &v1alpha1.MachineInstall{Disk: f.disk}
	case f.diskSelector != "":
		selector, err := parseSelector(f.diskSelector)
		if err != nil {
			return frontend.ApprovalValues{}, frontend.NewError("--install-disk-selector: "+err.Error(),
				"Use the format KEY=VALUE,..., for example type=ssd,wwid=naa.5000c500a1b2c3d4; the keys are "+selectorKeys)
		}
		values.Install = &v1alpha1.MachineInstall{DiskSelector: selector}
	}
	if err := values.Check(); err != nil {
		return frontend.ApprovalValues{}, err
	}
	if f.fingerprint != "" {
		if f.acceptUnverified {
			return frontend.ApprovalValues{}, frontend.NewError("--fingerprint and --accept-unverified-fingerprint cannot be used together",
				"Remove --accept-unverified-fingerprint.")
		}
		if _, err := frontend.DecodeFingerprint(f.fingerprint); err != nil {
			return frontend.ApprovalValues{}, frontend.NewError("--fingerprint "+err.Error(),
				"Copy it from the last line \"server certificate issued\" on the machine's console.")
		}
		values.Fingerprint = strings.TrimSpace(f.fingerprint)
	}
	return values, nil
}
