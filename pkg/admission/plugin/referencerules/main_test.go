package referencerules

import (
	"testing"

	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }
