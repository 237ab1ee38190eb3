package prose_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

func TestMessagesBecomeSentences(t *testing.T) {
	for message, want := range map[string]string{
		"":               "",
		" open the lid ": "Open the lid.",
		"Is it open?":    "Is it open?",
		"öl nachfüllen":  "Öl nachfüllen.",
	} {
		assert.Equal(t, want, prose.Sentence(message))
	}
}

func TestAlternativesHaveOneOr(t *testing.T) {
	for n, want := range []string{"", "2", "2 or 4", "2, 4 or 9"} {
		assert.Equal(t, want, prose.Or([]string{"2", "4", "9"}[:n]))
	}
}

func TestOnlyOneIsSingular(t *testing.T) {
	assert.Equal(t, "0 tags", prose.Count(0, "tag"))
	assert.Equal(t, "1 address", prose.Count(1, "address"))
	assert.Equal(t, "2 addresses", prose.Count(2, "address"))
}
