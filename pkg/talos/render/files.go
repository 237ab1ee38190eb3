package render

import (
	"fmt"
	"path"
	"strings"

	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// checkFiles refuses files that Talos accepts, but cannot write. Each boot of the machine would fail.
func checkFiles(files []*talosv1alpha1.MachineFile) error {
	for i, file := range files {
		switch file.FileOp {
		case "append", "overwrite":
		case "create":
			if !canCreate(file.FilePath) {
				return fmt.Errorf("machine.files[%d].path: Talos creates files only in /var. Use op: overwrite for a file that exists", i)
			}
		default:
			return fmt.Errorf("machine.files[%d].op: must be create, append or overwrite", i)
		}
	}
	return nil
}

func canCreate(file string) bool {
	return strings.HasPrefix(strings.TrimLeft(file, "/"), "var/") ||
		path.Dir(file) == constants.ManifestsDirectory ||
		file == path.Join("/etc", constants.CRICustomizationConfigPart)
}
