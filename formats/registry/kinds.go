package registry

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/formats/jar"
	"chancery/formats/openpgp"
	"chancery/formats/text"
)

// embeddedByExtension maps the extensions of files that are expected to embed their signatures to their formats. A detached
// signature is not what such a name implies.
var embeddedByExtension = map[string]string{
	".pdf":    "pdf",
	".exe":    "pe",
	".dll":    "pe",
	".sys":    "pe",
	".efi":    "pe",
	".ocx":    "pe",
	".msi":    "msi",
	".msp":    "msi",
	".msm":    "msi",
	".mst":    "msi",
	".cab":    "cab",
	".ps1":    "powershell",
	".psm1":   "powershell",
	".psd1":   "powershell",
	".ps1xml": "powershell",
	".psc1":   "powershell",
	".cdxml":  "powershell",
	".mof":    "powershell",
	".jar":    "jar",
	".war":    "jar",
	".ear":    "jar",
	".ko":     "kmod",
	".ko.xz":  "kmod",
	".ko.zst": "kmod",
	".ko.gz":  "kmod",
	".rpm":    "rpm",
	".deb":    "deb",
}

// packagesByExtension is embeddedByExtension for packages, which a key that lacks their format may give a detached signature.
var packagesByExtension = map[string]string{
	".msix":       "msix",
	".appx":       "msix",
	".msixbundle": "msixbundle",
	".appxbundle": "msixbundle",
	".nupkg":      "nuget",
	".snupkg":     "nuget",
	".apk":        "apk",
}

// alsoEmbedding are further extensions whose readers look for a signature in the file only. They imply no format: there is none here,
// or other files have the same extension, so that the content decides.
var alsoEmbedding = slices.Concat(
	// The kinds that can have a format.
	strings.Fields(".msix .appx .msixbundle .appxbundle .nupkg .snupkg .apk .vbs .wsf .dsc .buildinfo .changes"),
	// Microsoft Office, with and without macros.
	strings.Fields(".docx .docm .dotx .dotm .xlsx .xlsm .xlsb .xltx .xltm .xlam .xla .pptx .pptm .potx .potm .ppsx .ppsm .ppam"),
	strings.Fields(".doc .xls .ppt .vsdx .vsdm .vstm .vssm .accdc"),
	// OpenDocument and XPS.
	strings.Fields(".odt .ods .odp .odg .ott .ots .otp .xps .oxps"),
	// Windows, Visual Studio and ClickOnce.
	strings.Fields(".cat .vbe .jse .msu .emsix .eappx .emsixbundle .eappxbundle .vsix .hlkx .xap .vsto .application"),
	// Android, Apple, and extensions of browsers.
	strings.Fields(".aab .dmg .pkg .ipa .xip .xpi .crx"),
)

// sharedWithPrograms are extensions of Windows programs that other files have too: a .node for Linux is in ELF, and a .scr may be
// a boot script. Such a file is expected to embed a signature only if its content is a PE file.
var sharedWithPrograms = strings.Fields(".pyd .node .scr .cpl .drv .winmd")

// extension returns a name's extension as a key of embeddedByExtension.
func extension(name string) string {
	name = strings.ToLower(filepath.Base(name))
	last := filepath.Ext(name)
	if before := strings.TrimSuffix(name, last); strings.HasSuffix(before, ".ko") {
		return ".ko" + last
	}
	return last
}

// ImpliesEmbedded reports whether a file name implies an embedded signature.
func ImpliesEmbedded(name string) bool {
	return Implied(name) != "" || slices.Contains(alsoEmbedding, extension(name))
}

// MayEmbed reports whether [Embeds] can be true for a file of this name.
func MayEmbed(name string) bool {
	return ImpliesEmbedded(name) || slices.Contains(sharedWithPrograms, extension(name))
}

// Embeds reports whether a file is expected to embed its signature: by its name, or by its content where the name leaves that open.
func Embeds(f *os.File) bool {
	if !slices.Contains(sharedWithPrograms, extension(f.Name())) {
		return ImpliesEmbedded(f.Name())
	}

	head, err := readHead(f)
	return err != nil || authenticode.PE.Detect(head, f.Name()) // the next reader of the file reports the error
}

// Hint returns advice for a file that is about to get a detached signature, if its format must be asked for; "" otherwise.
func Hint(f *os.File) string {
	if extension(f.Name()) == ".aab" {
		return "the app bundle itself stays unsigned; Google Play needs --format jar"
	}

	head, err := readHead(f)
	if err != nil || !authenticode.LooksLikeJScript(head, f.Name()) && !authenticode.IsSignedJScript(f) {
		return ""
	}
	return "it stays unsigned for the Windows Script Host, which needs --format jscript"
}

// Implied returns the name of the format that a file name implies; "": none.
func Implied(name string) string { return embeddedByExtension[extension(name)] }

// Promised returns the name of the format that a file must have because of its name; "": none.
func Promised(f *os.File) string {
	const gzipMagic = "\x1f\x8b"

	ending := extension(f.Name())
	if head, _ := readHead(f); ending == ".apk" && bytes.HasPrefix(head, []byte(gzipMagic)) { // a package of Alpine Linux
		return ""
	}
	return cmp.Or(embeddedByExtension[ending], packagesByExtension[ending])
}

// ToSign picks the default format for signing a file. The name takes precedence: a PDF without a PDF header is damaged, and
// its format reports how, whereas a detached signature could be mistaken for a signed PDF. XML documents and JavaScript get a
// detached signature, because their readers must be prepared for an embedded one.
func ToSign(f *os.File) (formats.Format, error) {
	of, err := Detect(f)
	if err != nil {
		return nil, err
	}
	if said := ByName(Promised(f)); said != nil {
		return said, nil
	}

	if isOnRequest(of) {
		of = cms.Document{}
	}

	return of, nil
}

// ToSignAmong is [ToSign] for a key that signs only some formats. If these lack the file's own, and its name implies none, it gets
// a detached signature as any other file does.
func ToSignAmong(f *os.File, signs []string) (formats.Format, error) {
	of, err := ToSign(f)
	if err == nil && !slices.Contains(signs, of.Name()) && slices.Contains(alsoEmbedding, extension(f.Name())) {
		return cms.Document{}, nil
	}
	return of, err
}

// isOnRequest reports whether a format is found when a file is verified, but must be asked for when it is signed.
func isOnRequest(of formats.Format) bool { return of == text.XML{} || of == authenticode.JScript }

// ErrNameless means that the format cannot be determined without the file's name.
var ErrNameless = errors.New("the file came without its name, and its content does not identify its format")

// Nameless is [ToSign] for a file whose name is not known. signs are the formats that can be chosen from. Errors: ErrNameless.
func Nameless(f *os.File, signs []string) (formats.Format, error) {
	head, err := readHead(f)
	if err != nil {
		return nil, err
	}

	of, err := Detect(f)
	if err != nil {
		return nil, err
	}

	can := func(format string) bool { return slices.Contains(signs, format) }
	if of.Name() != (cms.Document{}).Name() && !isOnRequest(of) {
		return of, nil
	}

	switch {
	case bytes.HasPrefix(head, []byte("PK\x03\x04")) && jar.HasManifest(f):
		return jar.JAR, nil
	case authenticode.IsInstaller(f):
		return authenticode.MSI, nil
	case can("kmod") && bytes.HasPrefix(head, []byte("\x7fELF")):
		return ByName("kmod"), nil
	case can("inrelease") && openpgp.IsRelease(head):
		return openpgp.InRelease{}, nil
	case can("powershell") && authenticode.LooksLikeScript(head):
		return nil, fmt.Errorf("%w: it looks like a PowerShell script", ErrNameless)
	}

	return cms.Document{}, nil
}

// readHead reads the first bytes of a file, for format detection.
func readHead(f *os.File) ([]byte, error) {
	head := make([]byte, 4096)
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading the beginning of %s: %w", filepath.Base(f.Name()), err)
	}
	return head[:n], nil
}
