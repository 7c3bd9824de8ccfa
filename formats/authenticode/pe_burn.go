package authenticode

import (
	"fmt"

	"chancery/formats"
)

// A bundle of the WiX Toolset consists of its engine, called Burn, and the packages attached to it. Unless the engine was signed on its
// own, Burn takes the file's signature for the end of the engine, and looks for the packages after it. The layout follows
// BURN_SECTION_HEADER in WiX's src/burn/engine/section.cpp.
const (
	burnSection = ".wixburn"
	burnMagic   = 0x00f14300

	atBurnStubSize        = 24
	atBurnEngineSignature = 32
	atBurnFirstContainer  = 48 // the size of the engine's own files
	burnHeaderSize        = 52
)

// checkBundle refuses a WiX bundle that would not find its packages once it is signed.
func (p *image) checkBundle() error {
	if p.burnHeaderAt == 0 {
		return nil
	}

	var header [burnHeaderSize]byte
	if _, err := p.f.ReadAt(header[:], p.burnHeaderAt); err != nil {
		return malformed("PE: the section %s is cut off", burnSection)
	}

	engineEnd := int64(le.Uint32(header[atBurnStubSize:])) + int64(le.Uint32(header[atBurnFirstContainer:]))
	isBundle := le.Uint32(header[:]) == burnMagic && le.Uint32(header[atBurnFirstContainer:]) > 0
	hasPackages := p.end > alignTable(engineEnd)
	engineIsSigned := le.Uint32(header[atBurnEngineSignature:]) != 0
	if isBundle && hasPackages && !engineIsSigned {
		return fmt.Errorf("%w: this WiX bundle would not find its packages, because its engine must be signed first; "+
			"run wix burn detach (WiX 3: insignia -ib), sign the engine, run wix burn reattach (insignia -ab), and sign the result",
			formats.ErrUnsupported)
	}
	return nil
}
