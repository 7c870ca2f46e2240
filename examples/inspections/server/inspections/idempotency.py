import io
from collections.abc import Callable
from functools import partial
from typing import Any

from django.conf import settings
from django.db import models, transaction
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.utils.encoders import JSONEncoder
from rest_framework.views import APIView


class Receipt(models.Model):
    user = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE)
    key = models.CharField(max_length=255)
    target = models.TextField()
    response = models.JSONField(default=dict, encoder=JSONEncoder)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["user", "key"], name="one_receipt_per_key")]


class Idempotent(APIView):
    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        super().initial(request, *args, **kwargs)  # Authentication, permissions and throttling.
        key = request.headers.get("Idempotency-Key", "").strip('"')
        name = str(request.method).lower()
        if key and name in ("post", "put", "patch", "delete") and hasattr(self, name):
            setattr(self, name, partial(once, getattr(self, name), key))


def once(handler: Callable[..., Response], key: str, request: Request, /, *args: Any, **kwargs: Any) -> Response:
    assert request.user.is_authenticated, "Keys belong to a user, so the view must require one."
    if len(key) > 255:
        return Response({"detail": "The Idempotency-Key is longer than 255 characters."}, 400)
    _ = request.data  # Reads the body now, so that a slow upload holds no lock.
    if is_cut(request):
        return Response({"detail": "The body arrived incomplete."}, 408)
    target = f"{request.method} {request.get_full_path()}"
    with transaction.atomic():
        # A concurrent request with this key waits here until the first one commits or rolls back.
        receipt, is_new = Receipt.objects.get_or_create(user=request.user, key=key, defaults={"target": target})
        if receipt.target != target:
            return Response({"detail": "The Idempotency-Key was used for another request."}, 422)
        if not is_new:
            return Response(**receipt.response)
        response = handler(request, *args, **kwargs)
        if not 200 <= response.status_code < 300:
            transaction.set_rollback(True)  # An exception rolls back too.
            return response
        receipt.response = {"data": response.data, "status": response.status_code, "headers": {**response.headers}}
        receipt.save()
        return response


def is_cut(request: Request) -> bool:
    """Django parses a cut form without an error, and has no public count of the bytes that arrived."""
    stream: Any = request._request._stream
    received = stream.seek(0, io.SEEK_END) if stream.seekable() else stream._pos + len(stream.read())
    return bool(received < int(request.headers.get("Content-Length") or 0))
