package publish

import (
	"context"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// List returns the names of the files and folders directly in a folder; "" is the top.
func (b *S3) List(ctx context.Context, folder string) ([]string, error) {
	names, _, err := b.list(ctx, folder, "", true)
	return names, err
}

// ListAfter returns one page of the files in a folder whose names sort after a name, in ascending order, and whether more follow. The
// page is empty only if there is no such file.
func (b *S3) ListAfter(ctx context.Context, folder, after string) (names []string, more bool, err error) {
	return b.list(ctx, folder, after, false)
}

// list calls ListObjectsV2 (S3 API reference). Unless all is set, it stops at the first page that has a name.
func (b *S3) list(ctx context.Context, folder, after string, all bool) (names []string, more bool, err error) {
	signed, err := b.signing(ctx)
	if err != nil {
		return nil, false, err
	}

	belowBucket := strings.TrimPrefix(strings.Trim(b.base.Path, "/"), strings.Trim(b.bucket.Path, "/"))
	prefix := strings.TrimLeft(path.Join("/", belowBucket, folder)+"/", "/")
	input := &s3.ListObjectsV2Input{Bucket: aws.String(bucketInKey), Prefix: aws.String(prefix), Delimiter: aws.String("/")}
	if after != "" {
		input.StartAfter = aws.String(prefix + after)
	}

	pages := s3.NewListObjectsV2Paginator(b.client, input)
	for pages.HasMorePages() && (all || len(names) == 0) {
		forPage, cancel := context.WithTimeout(ctx, operationTime)
		page, err := pages.NextPage(forPage, signed, s3.WithAPIOptions(b.addressBucket))
		cancel()
		if err != nil {
			return nil, false, b.explain("a listing", err)
		}

		for _, object := range page.Contents {
			names = append(names, strings.TrimPrefix(aws.ToString(object.Key), prefix))
		}
		for _, below := range page.CommonPrefixes {
			names = append(names, strings.TrimSuffix(strings.TrimPrefix(aws.ToString(below.Prefix), prefix), "/"))
		}
		if !all {
			names = slices.DeleteFunc(names, func(name string) bool { return name <= after }) // a store may ignore start-after
			slices.Sort(names)
		}
	}
	return names, pages.HasMorePages(), nil
}

// addressBucket sends a request to the bucket itself. Other requests have its name in their key; see [bucketInKey].
func (b *S3) addressBucket(stack *middleware.Stack) error {
	address := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (
		middleware.FinalizeOutput, middleware.Metadata, error,
	) {
		if request, ok := in.Request.(*smithyhttp.Request); ok && request.Method == http.MethodGet {
			request.URL.Path = "/" + strings.Trim(b.bucket.Path, "/")
			request.URL.RawPath = ""
		}
		return next.HandleFinalize(ctx, in)
	}
	return stack.Finalize.Insert(middleware.FinalizeMiddlewareFunc("AddressBucket", address), "Signing", middleware.Before)
}
