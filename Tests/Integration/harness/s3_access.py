"""Policies, and the ways to a gateway that boto3 does not offer: Swift, forms and requests written by hand."""

import hmac
import json
from urllib.parse import urlsplit
from urllib.request import Request

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from .processes import TIMEOUT
from .s3 import FUTURE
from .web import direct, request


def is_allowed(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDenied"
        return False
    return True


def statement(bucket, who, action, resource="/*", effect="Allow", **more):
    principal = who if who == "*" else {"AWS": f"arn:aws:iam:::user/{who}"}
    target = f"arn:aws:s3:::{bucket}{resource}"
    return {"Effect": effect, "Principal": principal, "Action": action, "Resource": target, **more}


def denial(bucket, action, resource="/*", **conditions):
    """A Deny for everybody."""
    return statement(bucket, "*", action, resource, "Deny", Condition=conditions)


def set_policy(s3, bucket, statements):
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))


def signed_request(gateway, method, path, body="", headers=None, key=None):
    """Returns the status and the text of the response."""
    key = key or gateway.key
    message = AWSRequest(method, gateway.url + path, headers, body.encode())
    S3SigV4Auth(Credentials(key["access_key"], key["secret_key"]), "s3", "us-east-1").add_auth(message)
    return request(message.url, method, dict(message.headers), body.encode() or None)


def post_form(client, bucket, key, fields, headers=None):
    """Uploads a small file, and returns the status."""
    form = client.generate_presigned_post(bucket, key, dict(fields), [{name: fields[name]} for name in fields])
    parts = [f'name="{name}"\r\n\r\n{value}' for name, value in form["fields"].items()]
    parts.append('name="file"; filename="file"\r\n\r\nx')
    body = "".join(f"--cut\r\nContent-Disposition: form-data; {part}\r\n" for part in parts) + "--cut--\r\n"
    headers = {"Content-Type": "multipart/form-data; boundary=cut", **(headers or {})}
    return request(form["url"], "POST", headers, body.encode())[0]


class SwiftAccount:
    """The account of a gateway's user. Calling it sends a request with a token for `key`, and returns the status."""

    def __init__(self, gateway, key=None):
        key = key or gateway.key
        login = {"X-Auth-User": f"{key['user']}:swift", "X-Auth-Key": key["secret_key"]}
        with direct.open(Request(f"{gateway.url}/auth/v1.0", headers=login), timeout=TIMEOUT) as answer:
            self.token = answer.headers["X-Auth-Token"]
            self.url = answer.headers["X-Storage-Url"].removesuffix(key["user"]) + gateway.key["user"]

    def __call__(self, method, path, headers=None, body=None):
        return request(self.url + path, method, {"X-Auth-Token": self.token, **(headers or {})}, body)[0]

    def temporary_url(self, path, secret):
        end = int(FUTURE.timestamp())
        signature = hmac.digest(secret.encode(), f"GET\n{end}\n{urlsplit(self.url).path}{path}".encode(), "sha256")
        return f"{self.url}{path}?temp_url_sig={signature.hex()}&temp_url_expires={end}"
