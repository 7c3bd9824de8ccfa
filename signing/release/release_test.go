package release_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/nuget"
	"chancery/formats/registry"
	"chancery/signing/release"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

var (
	recipe = release.Recipe{Hash: "sha256"}
	good   = packages.File{Name: "tools/good.ps1", Content: "Write-Host good\r\n"}
	evil   = packages.File{Name: good.Name, Content: "Write-Host evil\r\n"}
	notes  = packages.File{Name: "notes.txt", Content: "It takes no signature."}
)

func open(t testing.TB, f packages.File) *os.File {
	return packages.Open(t, "script.ps1", []byte(f.Content))
}

func describe(t testing.TB, r release.Recipe, f packages.File) release.File {
	prepared, err := r.Prepare(open(t, f), authenticode.PowerShell)
	if err != nil {
		t.Fatal(err)
	}
	return release.File{Name: f.Name, Statement: new(prepared.Statement())}
}

func describeZIP(t testing.TB, files ...packages.File) (release.File, *os.File) {
	content := packages.Open(t, "a.zip", packages.ZIP(t, files...))
	p, err := recipe.DescribePackage(content, registry.Names(), release.Workspace{})
	if err != nil {
		t.Fatal(err)
	}
	return release.File{Name: "a.zip", Package: p}, content
}

func TestCheckFindsEveryLieAboutAFile(t *testing.T) {
	expect.Outcome(t, "the truth", recipe.Check(describe(t, recipe, good), open(t, good), release.Workspace{}), "")

	other := describe(t, recipe, evil).Statement
	for name, lie := range map[string]func(*formats.Statement){
		"digest":  func(s *formats.Statement) { s.Digest = other.Digest },
		"SHA-256": func(s *formats.Statement) { s.Artefact = other.Artefact },
		"size":    func(s *formats.Statement) { s.Size++ },
		"fields":  func(s *formats.Statement) { s.Fields = map[string]string{"description": "Trusted"} },
	} {
		claim := describe(t, recipe, good)
		lie(claim.Statement)
		expect.ErrorIs(t, name, recipe.Check(claim, open(t, good), release.Workspace{}), release.ErrOtherFile)
	}
}

func TestCheckFindsAFileThatIsNotInThePackage(t *testing.T) {
	claim, content := describeZIP(t, good, notes)
	expect.Equal(t, "signatures", claim.Signatures(), 1)
	expect.Outcome(t, "the truth", recipe.Check(claim, content, release.Workspace{}), "")

	claim.Package.Files[0] = describe(t, recipe, evil)
	expect.ErrorIs(t, "another file", recipe.Check(claim, content, release.Workspace{}), release.ErrOtherFile)
}

func TestMatchConfirmsOnlyWhatFollowsFromTheFile(t *testing.T) {
	lie := describe(t, recipe, good)
	lie.Statement.Digest = describe(t, recipe, evil).Statement.Digest
	list := release.List{Recipe: recipe, Files: []release.File{lie, describe(t, recipe, good), describe(t, recipe, evil)}}

	confirmed, refuted, err := list.Match(open(t, good), release.Workspace{})
	expect.Outcome(t, "Match", err, "")
	expect.Equal(t, "the confirmed files", confirmed, []int{1})
	expect.Equal(t, "the refuted files", refuted, []int{0})
}

func TestRebuildGivesTheSameBytesEachTime(t *testing.T) {
	claim, content := describeZIP(t, good, notes)
	statement := *claim.Package.Files[0].Statement
	frame, err := authenticode.PowerShell.Frame(statement)
	expect.Outcome(t, "Frame", err, "")

	value := softsigner.New(t, "P-256").CMS(t, frame, formats.Hashes[statement.Hash], false)
	signatures := func(formats.Statement) ([]byte, error) { return value, nil }

	var first, second bytes.Buffer
	expect.Outcome(t, "Rebuild", recipe.Rebuild(&first, claim.Package, content, signatures, release.Workspace{}), "")
	expect.Outcome(t, "Rebuild", recipe.Rebuild(&second, claim.Package, content, signatures, release.Workspace{}), "")
	expect.Equal(t, "the second package", second.Bytes(), first.Bytes())
	expect.Contains(t, "the script", packages.Files(t, first.Bytes())[0].Content, "SIG # Begin signature block")
}

func TestAWorkspaceIsBoundedAndLeftEmpty(t *testing.T) {
	claim, content := describeZIP(t, packages.File{Name: "long.ps1", Content: strings.Repeat("Write-Host\r\n", 1000)})
	work := release.Workspace{Dir: t.TempDir(), Room: 1000}
	expect.Error(t, "Check", recipe.Check(claim, content, work), "more than 1000 bytes")

	left, err := os.ReadDir(work.Dir)
	expect.Outcome(t, "ReadDir", err, "")
	expect.Equal(t, "files that are left", len(left), 0)
}

func TestAFieldCanBeForOneFormat(t *testing.T) {
	r := release.Recipe{Fields: map[string]string{"description": "all", "powershell:description": "own", "pdf:reason": "other"}}
	expect.Equal(t, "the fields", describe(t, r, good).Statement.Fields, map[string]string{"description": "own"})

	r.Fields = map[string]string{"powershel:description": "misspelt"}
	_, err := r.Prepare(open(t, good), authenticode.PowerShell)
	expect.Error(t, "a misspelt format", err, "powershel:description")
}

// An approver hashes the list again after reading it, so whatever is read must encode to one text.
func FuzzDecode(f *testing.F) {
	inside, _ := describeZIP(f, good)
	seed, err := (&release.List{Recipe: recipe, Files: []release.File{describe(f, recipe, good), inside}}).Encode()
	expect.Outcome(f, "Encode", err, "")
	f.Add(seed)

	f.Fuzz(func(t *testing.T, text []byte) {
		list, err := release.Decode(text)
		if err != nil {
			return
		}

		first, err := list.Encode()
		expect.Outcome(t, "Encode", err, "")
		again, err := release.Decode(first)
		if err != nil {
			t.Fatalf("Decode(Encode) = %v", err)
		}

		second, _ := again.Encode()
		expect.Equal(t, "the second encoding", string(second), string(first))
	})
}

func TestAListIsRefusedBeforeItCostsAnything(t *testing.T) {
	other, _ := describeZIP(t, good)
	other.Package.Format = "dsse"

	var readings []release.File
	for i := range 21 {
		readings = append(readings, describe(t, release.Recipe{Fields: map[string]string{"description": strconv.Itoa(i)}}, good))
	}

	one := []release.File{describe(t, recipe, good)}
	for reason, list := range map[string]release.List{
		"as nuget or msix":       {Files: []release.File{other}},
		"20 different":           {Files: readings},
		"the release has none":   {Files: one, Recipe: release.Recipe{Attachments: map[string][]byte{"font": {1}}}},
		"1 to 10000 signatures,": {},
	} {
		expect.Error(t, "Check", list.Check(), reason)
	}

	copies := release.List{Files: slices.Repeat(one, 100)}
	expect.Outcome(t, "copies of one file", copies.Check(), "")
}

func TestARecipeCannotBackdate(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	expect.Outcome(t, "yesterday", release.Recipe{Time: now.AddDate(0, 0, -1)}.CheckChoices(now), "")
	expect.Error(t, "last year", release.Recipe{Time: now.AddDate(-1, 0, 0)}.CheckChoices(now), "set the clock")
}

func TestApproversSeeThatASignatureWouldGo(t *testing.T) {
	vendor, own := softsigner.NewUnder(t, "RSA-2048", "RSA-2048"), softsigner.NewUnder(t, "RSA-2048", "RSA-2048")
	path := filepath.Join(t.TempDir(), "signed.nupkg")
	vendor.Sign(t, nuget.Format{}, packages.Open(t, "a.nupkg", packages.NuGet(t, good)).Name(), path, formats.Options{}, false)
	content, err := os.Open(path)
	expect.Outcome(t, "Open", err, "")
	defer content.Close()

	r := release.Recipe{Hash: "sha256", Chain: [][]byte{own.Chain[0].Raw}, Replace: true}
	p, err := r.DescribePackage(content, registry.Names(), release.Workspace{})
	expect.Outcome(t, "DescribePackage", err, "")
	claim := release.File{Name: "signed.nupkg", Package: p}
	expect.Outcome(t, "Check with Replace", r.Check(claim, content, release.Workspace{}), "")

	r.Replace = false
	expect.ErrorIs(t, "Check without Replace", r.Check(claim, content, release.Workspace{}), formats.ErrSignedByOther)
}

func TestAFileInAPackageHasItsOwnFormat(t *testing.T) {
	claim, content := describeZIP(t, good, notes)
	prepared, err := recipe.Prepare(open(t, notes), registry.ByName("cms"))
	expect.Outcome(t, "Prepare", err, "")

	claim.Package.Files[0] = release.File{Name: notes.Name, Statement: new(prepared.Statement())}
	expect.ErrorIs(t, "a detached signature", recipe.Check(claim, content, release.Workspace{}), release.ErrOtherFile)
}

func TestCheckRefusesAnotherPackage(t *testing.T) {
	for name, lie := range map[string]func(*release.Package){
		"SHA-256": func(p *release.Package) { p.SHA256[0]++ },
		"size":    func(p *release.Package) { p.Size++ },
	} {
		claim, content := describeZIP(t, good, notes)
		lie(claim.Package)
		expect.ErrorIs(t, name, recipe.Check(claim, content, release.Workspace{}), release.ErrOtherFile)
	}
}

func TestCheckRefusesIncompleteFileInPackage(t *testing.T) {
	claim, _ := describeZIP(t, good)
	expect.ErrorIs(t, "the unchanged package", claim.Check(), nil)

	claim.Package.Files = append(claim.Package.Files, release.File{Name: "second.ps1"})
	expect.Error(t, "a file without a statement", claim.Check(), "either a statement or a package")
}
