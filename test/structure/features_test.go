package structure_test

import (
	"io/fs"
	"os/exec"
	"strings"
	"testing"

	"chancery/cmd/features"
	"chancery/feature"
	"chancery/test/kit/manual"
)

// featureFolders names the folder in which each feature declares itself.
var featureFolders = map[feature.Name]string{
	feature.ACME:       "acme",
	feature.Signing:    "signing",
	feature.Encryption: "kms",
	feature.Devices:    "enrol/devices",
	feature.SSH:        "sshca",
	feature.Vault:      "enrol/mounts",
}

// central lists the packages that depend on no feature, as patterns of the go command, and why.
var central = []struct{ packages, why string }{
	{"api/... feature/...", "the vocabulary is the same for all features"},
	{"ops/...", "what spans features loops over their declarations, so that it cannot forget one"},
	{"dbstore", "a feature's SQL is in its noun"},
	{"web web/problem", "the edge treats the routes and errors of all features alike"},
	{"web/console/kit web/console/urls web/console/services", "the frame of the console is the same for all pages"},
	{
		"web/console/policies web/console/approvals web/console/overview web/console/connect web/console/cas",
		"pages that every CA has show what the features declare",
	},
}

// Indirect imports count too, so that an edit of a feature does not recompile these packages.
func TestCentralPackagesDependOnNoFeature(t *testing.T) {
	for _, c := range central {
		args := []string{"list", "-buildvcs=false", "-f", `{{.ImportPath}}|{{join .Deps " "}}`}
		for pattern := range strings.FieldsSeq(c.packages) {
			args = append(args, module+pattern)
		}
		out, err := exec.Command("go", args...).Output()
		if err != nil {
			t.Fatalf("listing %s: %v", c.packages, err)
		}

		for line := range strings.Lines(string(out)) {
			pkg, imports, _ := strings.Cut(line, "|")
			for imported := range strings.FieldsSeq(imports) {
				if isFeature(imported) {
					t.Errorf("%s depends on %s: %s", pkg, imported, c.why)
				}
			}
		}
	}
}

func TestEachFeatureDeclaresItself(t *testing.T) {
	for _, declared := range features.All() {
		folder, listed := featureFolders[declared.Name]
		if !listed {
			t.Errorf("the feature %s is not in featureFolders", declared.Name)
			continue
		}

		source, err := fs.ReadFile(manual.Repository, folder+"/feature.go")
		if err != nil || !strings.Contains(string(source), "func Feature() feature.Declaration") {
			t.Errorf("%s/feature.go does not declare the feature %s (%v)", folder, declared.Name, err)
		}
	}
}

// The export reads every feature's rows through dbstore/tables, so only its own imports count.
func TestExportImportsNoFeature(t *testing.T) {
	out, err := exec.Command("go", "list", "-buildvcs=false", "-f", `{{join .Imports " "}}`, module+"cmd/internal/export").Output()
	if err != nil {
		t.Fatal(err)
	}

	for imported := range strings.FieldsSeq(string(out)) {
		if isFeature(imported) {
			t.Errorf("cmd/internal/export imports %s: each feature lists its own files", imported)
		}
	}
}

// isFeature reports whether an import path is in the top-level folder of a feature.
func isFeature(importPath string) bool {
	for _, folder := range featureFolders {
		top, _, _ := strings.Cut(folder, "/")
		if within(importPath, module+top) {
			return true
		}
	}
	return false
}
