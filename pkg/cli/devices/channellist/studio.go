package channellist

import (
	"regexp"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

var (
	// studioType matches a simple type with an optional array length, such as DINT[10]. The type may be empty.
	studioType   = regexp.MustCompile(`^(BOOL|U?[SDL]?INT|L?REAL|STRING|)(?:\[([0-9]+)\])?$`)
	studioAccess = regexp.MustCompile(`ExternalAccess := ([^,)]+)`)
	// studioEscapes are the escapes in descriptions. Line breaks and tabs become spaces.
	studioEscapes = strings.NewReplacer("$$", "$", "$'", "'", "$Q", `"`, "$N", " ", "$L", " ", "$R", " ", "$P", " ", "$T", " ")
)

func (p *parser) isEtherNetIP() bool { return p.Protocol == v1alpha1.ProtocolEtherNetIP }

// Indexes of the columns in a tag export of Studio 5000, the programming tool for Rockwell's PLCs.
const (
	studioKind = iota
	studioScope
	studioName
	studioDescription
	studioDataType
	_ // SPECIFIER
	studioAttributes
)

func isStudioHeader(row record) bool {
	return strings.HasPrefix(strings.Join(row.cells, ","), "TYPE,SCOPE,NAME,DESCRIPTION,DATATYPE,SPECIFIER")
}

// convertStudio converts a tag export of Studio 5000 or RSLogix 5000 to an ordinary list.
func (p *parser) convertStudio(all []record) []record {
	if !p.isEtherNetIP() {
		p.ask("The file is a Studio 5000 export. Only EtherNet/IP can read its tags", "protocol", "<ethernetip>")
		return nil
	}
	p.note("Studio 5000: SCOPE and NAME give name and address, DATATYPE gives type and elements, and ATTRIBUTES gives access.")
	at := slices.IndexFunc(all, isStudioHeader)
	// "Description" has a capital letter on purpose. Otherwise isExport would take this list for one that Format has written.
	converted := []record{{line: all[at].line, cells: []string{"name", "address", "type", "elements", "access", "Description"}}}
	for _, row := range all[at+1:] {
		scope := row.at(studioScope)
		name := row.at(studioName)
		address := name
		if scope != "" {
			address = "Program:" + scope + "." + name
			name = scope + "/" + name
		}
		attributes := strings.Join(row.cells[min(studioAttributes, len(row.cells)):], ",")
		access := ""
		if parts := studioAccess.FindStringSubmatch(attributes); parts != nil {
			access = parts[1]
		}
		if strings.Contains(attributes, "Constant := true") && access != "None" {
			access = "Read"
		}
		switch dataType := studioType.FindStringSubmatch(row.at(studioDataType)); {
		case row.at(studioKind) != "TAG" && row.at(studioKind) != "ALIAS":
			p.noteLine(row.line, "Skipped (not a tag)")
		case access == "None" || strings.Contains(scope, ":"):
			p.noteLine(row.line, "Skipped (no external access, or inside an add-on instruction)")
		case dataType == nil:
			p.noteLine(row.line, "Skipped (structure or matrix; the controller lists its members)")
		default:
			description := studioEscapes.Replace(row.at(studioDescription))
			row.cells = []string{name, address, dataType[1], dataType[2], access, description}
			converted = append(converted, row)
		}
	}
	return converted
}
