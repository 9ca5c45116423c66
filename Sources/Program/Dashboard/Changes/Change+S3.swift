extension Change {
    /// New keys are printed as JSON, so that they become the job's result, which is never stored.
    static let s3 = [
        Change(
            "s3/user/create", "Create an S3 user", "The user gets a first key.",
            command: "s3 user create {user} --display-name={display_name} --format=json",
            [.s3User, Parameter("display_name", "Display name", .text(.line)).optional], needs: .s3),
        Change(
            "s3/user/remove", "Remove an S3 user", "The user must have no buckets.", command: "s3 user rm {user}",
            [.s3User], needs: .s3, confirming: .s3User),
        Change(
            "s3/key/create", "Create an S3 key", "The user's other keys stay valid.",
            command: "s3 key create {user} --bucket={bucket} --format=json",
            [.s3User, Parameter("bucket", "Only for bucket", .text(.name), help: "Default: all buckets.").optional],
            needs: .s3),
        Change(
            "s3/key/remove", "Remove an S3 key", "The user's buckets and other keys stay.",
            command: "s3 key rm {user} {access_key}", [.s3User, Parameter("access_key", "Access key", .text(.line))],
            needs: .s3, confirming: .s3User),
    ]
}
