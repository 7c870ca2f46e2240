from collections.abc import Callable
from functools import wraps
from typing import Any

from django.conf import settings
from django.db import models, transaction
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.utils.encoders import JSONEncoder


class Receipt(models.Model):
    user = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE)
    key = models.CharField(max_length=255)
    target = models.TextField()
    response = models.JSONField(default=dict, encoder=JSONEncoder)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["user", "key"], name="one_receipt_per_key")]


def idempotent(method: Callable[..., Response]) -> Callable[..., Response]:
    """Decorates a view's method, so it runs after authentication, permissions and throttling."""

    @wraps(method)
    def once(view: object, request: Request, *args: Any, **kwargs: Any) -> Response:
        key = request.headers.get("Idempotency-Key", "").strip('"')
        if not key:
            return method(view, request, *args, **kwargs)
        if len(key) > 255:
            return Response({"detail": "The Idempotency-Key is longer than 255 characters."}, 400)
        assert request.user.is_authenticated, "Keys belong to a user, so the view must require one."
        target = f"{request.method} {request.get_full_path()}"
        _ = request.data  # Reads the body now, so that a slow upload holds no lock.
        with transaction.atomic():
            # A concurrent request with this key waits here until the first one commits or rolls back.
            receipt, is_new = Receipt.objects.get_or_create(user=request.user, key=key, defaults={"target": target})
            if receipt.target != target:
                return Response({"detail": "The Idempotency-Key was used for another request."}, 422)
            if not is_new:
                return Response(**receipt.response)
            response = method(view, request, *args, **kwargs)
            if not 200 <= response.status_code < 300:
                transaction.set_rollback(True)  # An exception rolls back too.
                return response
            receipt.response = {"data": response.data, "status": response.status_code, "headers": {**response.headers}}
            receipt.save()
            return response

    return once
