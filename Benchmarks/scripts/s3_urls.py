"""Prints signed paths for a load generator, which signs nothing itself.

usage: s3_urls.py URL BUCKET make              makes the bucket
       s3_urls.py URL BUCKET versioning        enables its versions
       s3_urls.py URL BUCKET lifecycle         lets its objects expire after a day
       s3_urls.py URL BUCKET put|get COUNT     objects `o/NUMBER`; a further argument is the first number
       s3_urls.py URL BUCKET list COUNT        pages of 1000 names of COUNT such objects

The keys are in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
"""

import hashlib
import hmac
import os
import sys
import time
import urllib.request
from urllib.parse import quote

endpoint, bucket, what = sys.argv[1:4]
host = endpoint.split("/")[2]
moment = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
scope = f"{moment[:8]}/us-east-1/s3/aws4_request"
signer = b"AWS4" + os.environ["AWS_SECRET_ACCESS_KEY"].encode()
for part in scope.split("/"):
    signer = hmac.digest(signer, part.encode(), "sha256")
credential = quote(f"{os.environ['AWS_ACCESS_KEY_ID']}/{scope}", safe="")
signing = (
    f"X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={credential}&X-Amz-Date={moment}&X-Amz-Expires=86400"
    "&X-Amz-SignedHeaders=host"
)


def signed(method, path, query=""):
    """A path with its signature. `query` begins with small letters, so it stands behind the rest."""
    query = signing + query
    request = f"{method}\n{path}\n{query}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD".encode()
    text = f"AWS4-HMAC-SHA256\n{moment}\n{scope}\n{hashlib.sha256(request).hexdigest()}"
    return f"{path}?{query}&X-Amz-Signature={hmac.digest(signer, text.encode(), 'sha256').hex()}"


if what == "make":
    with urllib.request.urlopen(urllib.request.Request(endpoint + signed("PUT", f"/{bucket}"), method="PUT")):
        sys.exit()
documents = {
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "lifecycle": "<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>"
    "</LifecycleConfiguration>",
}
if what in documents:
    url, headers = endpoint + signed("PUT", f"/{bucket}", f"&{what}="), {"Content-Type": "application/xml"}
    with urllib.request.urlopen(urllib.request.Request(url, documents[what].encode(), headers, method="PUT")):
        sys.exit()
count, start = int(sys.argv[4]), int(sys.argv[5]) if len(sys.argv) > 5 else 0
if what == "list":
    for first in range(0, count, 1000):
        print(signed("GET", f"/{bucket}", f"&list-type=2&max-keys=1000&start-after=o%2F{first:07}"))
else:
    for number in range(start, start + count):
        print(signed(what.upper(), f"/{bucket}/o/{number:07}"))
