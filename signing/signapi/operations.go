package signapi

import (
	"chancery/api"
	"chancery/api/rbac"
	"chancery/signing/release"
)

// The operations that sign.
var (
	// SignStatement signs a file without uploading it.
	SignStatement = api.Post[Request, Signature]("/api/v1/sign/attributes", rbac.SignDocuments, api.Created, api.Frequent).UpTo(maxBody)
	// SignUpload uploads and signs a file.
	SignUpload = api.Post[api.Raw, api.Raw]("/api/v1/sign/file", rbac.SignDocuments, api.Created, api.Slow)
	// SignCMS signs a document by its SHA-256, and returns a detached CMS (RFC 5652, CAdES B-B).
	SignCMS = api.Post[CMSRequest, CMS]("/api/v1/sign/cms", rbac.SignDocuments, api.Created, api.Frequent)
	// SignDigest signs a bare digest, with a key that was generated for that purpose.
	SignDigest = api.Post[DigestRequest, Signature]("/api/v1/sign/digest", rbac.SignDocuments, api.Created, api.Frequent)
	// SignBatch signs several bare digests under one audit log entry.
	SignBatch = api.Post[BatchRequest, Batch]("/api/v1/sign/batched", rbac.SignDocuments, api.Cancellable, api.Frequent)
	// GetValidationData returns long-term validation data for certificates.
	GetValidationData = api.Post[ValidationRequest, Validation](
		"/api/v1/sign/validation", rbac.SignDocuments, api.Cancellable).UpTo(maxBody)
	// TimestampDocument returns a timestamp for a whole document.
	TimestampDocument = api.Post[DigestRequest, Timestamp]("/api/v1/sign/timestamp", rbac.SignDocuments, api.Created, api.Frequent)
	// ListSignatures lists the signatures by the keys that the caller may sign with, newest first.
	ListSignatures = api.Get[Page]("/api/v1/sign/requests", rbac.SignDocuments)
	// ShowRequest shows the outcome of a signing request.
	ShowRequest = api.Get[Pending]("/api/v1/sign/requests/{id}", rbac.SignDocuments)
	// ListKeys lists the keys that the caller may sign with.
	ListKeys = api.Get[KeyList]("/api/v1/sign/keys", rbac.SignDocuments)
	// ShowKey shows a signing key, with its policy and what verifiers need.
	ShowKey = api.Get[Key]("/api/v1/sign/keys/{name}", rbac.SignDocuments)
	// VerifyFile verifies the signatures of a file.
	VerifyFile = api.Post[api.Raw, api.Raw]("/api/v1/verify", api.Authenticated, api.Slow)
)

// The operations on releases.
var (
	// CheckFile uploads a file, so that the server derives its statement.
	CheckFile = api.Post[api.Raw, api.Raw]("/api/v1/sign/checks", rbac.SignDocuments, api.Slow)
	// RequestRelease requests one approval for many files.
	RequestRelease = api.Post[ReleaseRequest, Pending](
		"/api/v1/sign/releases", rbac.SignDocuments, api.Accepted, api.Slow).UpTo(release.MaxList)
	// ShowRelease lists the files of a release, for its approvers.
	ShowRelease = api.Get[*release.List]("/api/v1/sign/releases/{id}", rbac.ReviewApprovals)
	// ListMismatches lists the files of a release that differ from an approver's copy.
	ListMismatches = api.Get[MismatchList]("/api/v1/sign/releases/{id}/mismatches", rbac.ReviewApprovals)
	// ReportMismatches reports which files of a pending release differ from the caller's copies.
	ReportMismatches = api.Post[release.Result, MismatchList]("/api/v1/sign/releases/{id}/mismatches", rbac.Vote, api.Cancellable)
)

// maxBody bounds a request to sign: formats that sign texts send them whole.
const maxBody = 1 << 20
