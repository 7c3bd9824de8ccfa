package main

import (
	"testing"

	"chancery/test/kit/manual"
)

func TestDocsGeneratedCommands(t *testing.T) {
	manual.GenerateReference(t, root(), manual.Chapter{
		File: "commands-chancery-sign.md", Title: "The signing client",
		Names: "login sign verify ssh whoami policy context logout version",
	})
}

func TestDocsCommands(t *testing.T) { manual.CheckCommands(t, root()) }

func TestEveryCommandHasAnExample(t *testing.T) { manual.CheckExamples(t, root) }
