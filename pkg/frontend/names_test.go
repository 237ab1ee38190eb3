package frontend

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation"
)

// Req: F-07
func TestObjectNameSpellsLetters(t *testing.T) {
	for text, want := range map[string]string{
		"Meter X_1": "meter-x-1", "a - b.c": "a---b-c", "_": "", "Drive™ 2": "drive--2",
		"Härteofen": "haerteofen", "Ha\u0308rteofen": "haerteofen", "ÖLPUMPE": "oelpumpe", "Gießerei": "giesserei",
		"Séchoir": "sechoir", "Kjøler": "kjoeler", "Łódź": "lodz", "İzmir": "izmir", "ＰＬＣ１": "plc1",
		"Печь 3": "pech-3", "Счётчик": "schetchik", "Подъём": "podem",
	} {
		assert.Equal(t, want, ObjectName(text), text)
	}
	assert.Regexp(t, `^1-[0-9a-f]{6}$`, ObjectName("电表1"))
	assert.NotEqual(t, ObjectName("电表"), ObjectName("水表"))
}

// Req: F-07
func TestObjectNameIsValid(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := strings.Split("a|Z|7|-|.| |ä|щ|ь|电|\u0301|\xff|½|ǅ|٣", "|")
	for range 500 {
		var text strings.Builder
		for range random.IntN(1 << random.IntN(10)) {
			text.WriteString(parts[random.IntN(len(parts))])
		}
		if name := ObjectName(text.String()); name != "" {
			require.Empty(t, validation.IsDNS1123Subdomain(name), "%q gives %q", text.String(), name)
		}
	}
}
