/// Re-export the errors and rules of the protocol, and what the gateway shares with clients of S3.
@_exported import S3Rules
@_exported import S3Wire
