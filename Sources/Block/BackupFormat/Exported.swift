/// Re-export hexadecimal digits and timestamps, which the names of backups use.
@_exported import S3Wire
