import CommandSupport
import Glibc
import Testing
import Wire

@Suite struct CredentialsFileTests {
    private func read(_ text: String) throws -> CredentialsFile {
        try CredentialsFile(text: String(saved: Bytes(text)), of: "keys")
    }

    @Test(arguments: [
        "[other]\naws_access_key_id = X\naws_secret_access_key = Y\n[default]\naws_access_key_id=AK\naws_secret_access_key = s/K+=\n",
        "\u{feff}[only]\r\n; a comment\r\naws_access_key_id = AK # mine\r\naws_secret_access_key = s/K+=\r\n",
        "AWS_ACCESS_KEY_ID=AK\nAWS_SECRET_ACCESS_KEY=\"s/K+=\"",
        "  export AWS_ACCESS_KEY_ID='AK' AWS_SECRET_ACCESS_KEY='s/K+='\n",
        "[default]\naccess_key = AK\naccess_token = \nsecret_key = s/K+=\n",
        "[nacre]\ntype = s3\naccess_key_id = AK\nsecret_access_key = s/K+=\n",
        #"{"access_key":"AK","secret_key":"s\/K+=","user":"access_key"}"#,
        "{\n \"keys\": [\n  {\"user\": \"a\", \"access_key\": \"AK\",\n \"secret_key\": \"s/K+=\"}]}",
        #"{"AccessKey": {"AccessKeyId": "AK", "SecretAccessKey": "s/K+="}}"#,
        "access key  AK\nsecret key  s/K+=\n", "AK:s/K+=\n",
        "export AWS_ACCESS_KEY_ID=AK; export AWS_SECRET_ACCESS_KEY=s/K+=;\n",
        "export AWS_ACCESS_KEY_ID=\"AK\";export AWS_SECRET_ACCESS_KEY='s/K+=' # mine\n",
        "export AWS_ACCESS_KEY_ID=AK && export AWS_SECRET_ACCESS_KEY=s/K+=\n",
        "AWS_ACCESS_KEY_ID=AK; export AWS_ACCESS_KEY_ID\nAWS_SECRET_ACCESS_KEY=s/K+=;\n",
        "AWS_ACCESS_KEY_ID=AK AWS_SECRET_ACCESS_KEY=s/K+=", "AWS_ACCESS_KEY_ID= AK\nAWS_SECRET_ACCESS_KEY = s/K+=",
        "$Env:AWS_ACCESS_KEY_ID=\"AK\"\r\n$env:AWS_SECRET_ACCESS_KEY = 's/K+='\r\n",
        "SET AWS_ACCESS_KEY_ID=AK\r\nset \"AWS_SECRET_ACCESS_KEY=s/K+=\"\r\n",
        "setx AWS_ACCESS_KEY_ID AK\nset -gx AWS_SECRET_ACCESS_KEY s/K+=\n",
        "declare -x AWS_ACCESS_KEY_ID=\"AK\"\nsetenv AWS_SECRET_ACCESS_KEY s/K+=\n",
        "# s3fs\nbackups:AK:s/K+=\n", "other:X:Y\nAK:s/K+=\n", "AWSAccessKeyId=AK\nAWSSecretKey=s/K+=\n",
        #"{"aliases": {"local": {"accessKey": "X", "secretKey": ""}, "nas": {"accessKey": "AK", "secretKey": "s/K+="}}}"#,
    ])
    func keysAreFound(text: String) throws {
        let file = try read(text)
        #expect(file.accessKey == "AK" && file.secretKey == "s/K+=")
    }

    @Test func serverIsFound() throws {
        let file = try read("access_key = A\nsecret_key = B\nhost_base = nas:7480\nuse_https = False\nregion = eu\n")
        #expect(file.endpoint == "http://nas:7480" && file.region == "eu")
    }

    @Test(arguments: [
        "", "hunter2", "access_key = hunter2\n", "{\"secret_key\": \"hunter2", "access_key = A\nsecret_key = hunter2 x",
        "[a]\naccess_key=A\nsecret_key=hunter2\n[b]\naccess_key=B\nsecret_key=C\n",
        "access_key=A\nsecret_key=hunter2\naws_session_token=T", "one:A:hunter2\ntwo:B:C",
        "$Env:AWS_ACCESS_KEY_ID=A; $Env:AWS_SECRET_ACCESS_KEY=hunter2; $Env:AWS_SESSION_TOKEN=T",
        #"{"aliases": {"a": {"accessKey": "A", "secretKey": "hunter2"}, "b": {"accessKey": "B", "secretKey": "C"}}}"#,
    ])
    func errorNamesTheFileAndNoKey(text: String) {
        let error = #expect(throws: CommandError.self) { try read(text) }
        #expect(error?.errno == EINVAL)
        #expect(error?.description.contains("keys") == true && error?.description.contains("hunter2") == false)
    }

    @Test(arguments: [("US", "us-east-1"), ("EU", "eu-west-1"), ("fra1", "fra1")])
    func locationOfS3cmdIsTheRegion(location: String, region: String) throws {
        #expect(try read("access_key = A\nsecret_key = B\nbucket_location = \(location)\n").region == region)
    }

    @Test func aliasAndBucketChooseTheirKeys() throws {
        let aliases = """
            {"version": "10", "aliases": {"a": {"url": "https://a", "accessKey": "A", "secretKey": "1"},
            "nas": {"url": "http://nas:9000", "accessKey": "B", "secretKey": "2"}}}
            """
        let file = try CredentialsFile(text: aliases, of: "keys", profile: "nas", requiresProfile: true)
        #expect(file.accessKey == "B" && file.secretKey == "2" && file.endpoint == "http://nas:9000")
        #expect(try CredentialsFile(text: "A:1\nbackups:B:2\n", of: "keys", bucket: "backups").accessKey == "B")
    }

    @Test func secretKeepsItsPunctuation() throws {
        #expect(try read("AWS_ACCESS_KEY_ID=A\nAWS_SECRET_ACCESS_KEY=a;b&c#d'e\n").secretKey == "a;b&c#d'e")
    }

    @Test func namedProfileMustExist() throws {
        let text = "[work]\naws_access_key_id = A\naws_secret_access_key = B\n"
        #expect(try CredentialsFile(text: text, of: "keys", profile: "work", requiresProfile: true).accessKey == "A")
        #expect(throws: CommandError.self) {
            try CredentialsFile(text: text, of: "keys", profile: "home", requiresProfile: true)
        }
    }

    @Test func readsTheCSVOfTheConsole() throws {
        let file = try read("\u{feff}Access key ID,Secret access key\r\nAKIA1,se/cr+et\r\n")
        #expect((file.accessKey, file.secretKey) == ("AKIA1", "se/cr+et"))
    }
}
