package util_test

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
