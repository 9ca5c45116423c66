/// Re-export what the gateway shares with clients of S3.
@_exported import S3Wire
