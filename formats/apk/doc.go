// Package apk signs Android packages with APK Signature Scheme v2 and v3 (source.android.com, "App signing"; the verifiers in
// android.util.apk of the platform).
//
// The signatures are in a block between the archive's files and its directory, and cover every other byte. No file moves, so the
// alignment that zipalign made stays. The JAR signature of scheme v1, which Android needs below API level 24, is not written.
//
// Android ignores issuer and validity of a certificate, but takes an update only if it has the same certificate as the installed app. The
// field "certificate" therefore names the certificate to use, which may be an earlier certificate of the key.
//
// Neither scheme v4 (.idsig) nor the proof of rotation of scheme v3 is written, so an app's key must never be rotated. The schemes have
// no timestamps: chancery-sign verify rejects a package once its certificate has expired, although Android and apksigner do not. A
// package takes two uses of the key, which need one approval and count once in a quota.
package apk
