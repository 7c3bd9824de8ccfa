package publish

import (
	"context"
	"net/http"
	"path"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// List returns the names of the files and folders directly in a folder; "" is the top (S3 API reference, ListObjectsV2).
func (b *S3) List(ctx context.Context, folder string) (names []string, err error) {
	signed, err := b.signing(ctx)
	if err != nil {
		return nil, err
	}

	belowBucket := strings.TrimPrefix(strings.Trim(b.base.Path, "/"), strings.Trim(b.bucket.Path, "/"))
	prefix := strings.TrimLeft(path.Join("/", belowBucket, folder)+"/", "/")
	pages := s3.NewListObjectsV2Paginator(b.client, &s3.ListObjectsV2Input{
		Bucket: aws.String(bucketInKey), Prefix: aws.String(prefix), Delimiter: aws.String("/"),
	})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx, signed, s3.WithAPIOptions(b.addressBucket))
		if err != nil {
			return nil, b.explain("a listing", err)
		}

		for _, object := range page.Contents {
			names = append(names, strings.TrimPrefix(aws.ToString(object.Key), prefix))
		}
		for _, below := range page.CommonPrefixes {
			names = append(names, strings.TrimSuffix(strings.TrimPrefix(aws.ToString(below.Prefix), prefix), "/"))
		}
	}
	return names, nil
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
