package main

import (
	"reflect"
	"strings"
	"testing"

	"chancery/cmd/internal/config"
	"chancery/test/released"
)

// Scripts of every release keep working: each command exists, with its flags.
func TestReleasedCommands(t *testing.T) { released.CheckCommands(t, "commands.txt", root()) }

// Configuration files of every release are read.
func TestReleasedSettings(t *testing.T) {
	now := map[string][]string{}
	var walk func(of reflect.Type, at string)
	walk = func(of reflect.Type, at string) {
		for i := range of.NumField() {
			name, _, _ := strings.Cut(of.Field(i).Tag.Get("yaml"), ",")
			if !of.Field(i).IsExported() || name == "-" {
				continue
			}

			kind, deep := of.Field(i).Type, name
			for kind.Kind() == reflect.Pointer || kind.Kind() == reflect.Slice {
				if kind.Kind() == reflect.Slice {
					deep += "[]"
				}
				kind = kind.Elem()
			}

			word := kind.String()
			if kind.Kind() == reflect.Struct {
				word = "section"
				walk(kind, strings.TrimPrefix(at+"."+deep, "(top)."))
			}
			now[at] = append(now[at], name+"="+strings.Repeat("[]", strings.Count(deep, "[]"))+word)
		}
	}

	walk(reflect.TypeFor[config.Config](), "(top)")
	released.List{File: "settings.txt", Thing: "the section %s of the configuration", Part: "the setting %s in %s"}.Check(t, now)
}
