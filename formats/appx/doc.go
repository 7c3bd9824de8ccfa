// Package appx reads and changes MSIX and APPX packages and their bundles: ZIP archives with a manifest, a block map that has a hash
// for every 64 KiB of each file, and a list of content types. Package authenticode signs them.
//
// The layout follows Microsoft's MSIX SDK (microsoft/msix-packaging: AppxBlockMapWriter.cpp, AppxPackageObject.cpp), and the digests
// appx.c of osslsigncode and packages that SignTool has signed.
//
// AppxMetadata/CodeIntegrity.cat, which SignTool generates for App Control, is not written.
package appx
