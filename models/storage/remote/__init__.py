"""Object stores: S3 through botocore, and any other service through fsspec."""
