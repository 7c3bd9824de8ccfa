package main

import (
	"testing"

	"chancery/test/kit/manual"
)

func TestDocsCommands(t *testing.T) { manual.CheckCommands(t, root()) }

func TestEveryCommandHasAnExample(t *testing.T) { manual.CheckExamples(t, root) }
