package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestReadyMessageIsShort(t *testing.T) {
	const link = "http://127.0.0.1:1/?token=A"
	text := readyMessage(newPlace("/my plant"), link, time.Second)
	assert.LessOrEqual(t, strings.Count(text, "\n"), 9, "up adds the tenth line")
	assert.Equal(t, link, consoleLink.FindString(text))
	assert.Contains(t, text, `export KUBECONFIG="/my plant/_local/kubeconfig" PATH="/my plant/_local/bin:$PATH"`)
}
