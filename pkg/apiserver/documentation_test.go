package apiserver

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestDocumentedAdmissionOrder compares the table in docs/architecture/server.md with the actual order.
func TestDocumentedAdmissionOrder(t *testing.T) {
	page, err := os.ReadFile("../../docs/architecture/server.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n**Admission order**")
	section, _, _ = strings.Cut(section, "\n## ")
	var got []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([A-Z][A-Za-z, ]+) \|`).FindAllStringSubmatch(section, -1) {
		got = append(got, strings.Split(row[1], ", ")...)
	}
	assert.Equal(t, admissionOrder(t), got)
}
