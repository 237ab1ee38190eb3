package render

import (
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

// movedSetting matches the settings that version 4 of containerd's configuration has moved into plugins. The second form of debug is an
// inline table.
var movedSetting = regexp.MustCompile(`^((metrics|grpc|ttrpc)[.=]|debug(\.|=\{(.*,)?)(address|uid|gid)=)`)

// hasMovedSetting reports whether a customization of containerd has a setting that Talos 1.15 ignores. It only causes a warning, so it
// reads the TOML line by line.
func hasMovedSetting(customization config.CRICustomizationConfig) bool {
	plain := strings.NewReplacer(" ", "", "\t", "", `"`, "", "'", "").Replace(customization.Content())
	table := ""
	for line := range strings.Lines(plain) {
		line, _, _ = strings.Cut(line, "#")
		if header, isHeader := strings.CutPrefix(line, "["); isHeader {
			name, _, _ := strings.Cut(header, "]")
			table = name + "."
		} else if strings.Contains(line, "=") && movedSetting.MatchString(table+line) {
			return true
		}
	}
	return false
}
