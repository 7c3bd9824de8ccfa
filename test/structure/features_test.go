package structure_test

import (
	"io/fs"
	"os/exec"
	"slices"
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

// central lists the packages that import no feature, as patterns of the go command, and why.
var central = []struct{ packages, why string }{
	{"feature/...", "the vocabulary is the same for all features"},
	{"ops/...", "what spans features loops over their declarations, so that it cannot forget one"},
	{"cmd/internal/export", "each feature lists its own files"},
	{"dbstore", "a feature's SQL is in its noun"},
	{"web web/problem", "the edge treats the routes and errors of all features alike"},
	{"web/console/kit web/console/urls", "the frame of the console is the same for all pages"},
	{
		"web/console/policies web/console/approvals web/console/overview web/console/connect web/console/cas",
		"pages that every CA has show what the features declare",
	},
}

// Only direct imports count: package api has the wire types of all features, and most of these packages use it.
func TestCentralPackagesImportNoFeature(t *testing.T) {
	var featureRooms []string
	for _, folder := range featureFolders {
		room, _ := roomOf(folder)
		featureRooms = append(featureRooms, room)
	}

	for _, c := range central {
		args := []string{"list", "-buildvcs=false", "-f", `{{.ImportPath}}|{{join .Imports " "}}`}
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
				target, ours := strings.CutPrefix(imported, module)
				if room, _ := roomOf(target); ours && slices.Contains(featureRooms, room) {
					t.Errorf("%s imports %s: %s", pkg, imported, c.why)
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
