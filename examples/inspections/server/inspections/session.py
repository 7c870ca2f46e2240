"""Sign-in with Django's session cookie."""

from django.contrib.auth import authenticate, login, logout
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import ensure_csrf_cookie
from django.views.decorators.http import require_http_methods
from rest_framework.permissions import SAFE_METHODS, BasePermission
from rest_framework.request import Request


class IsExpectedUser(BasePermission):
    """The browser adds the cookie of whoever signed in last, so each change names the user who made it."""

    message = "This change belongs to another user."

    def has_permission(self, request: Request, view: object) -> bool:
        return request.method in SAFE_METHODS or request.headers.get("Expected-User") == str(request.user.pk)


# A plain Django view, because Django REST Framework skips the CSRF check for anonymous requests.
@require_http_methods(["GET", "POST", "DELETE"])
@ensure_csrf_cookie
def session(request: HttpRequest) -> HttpResponse:
    """GET sets the CSRF cookie, POST signs in, and DELETE signs out."""
    if request.method == "POST":
        user = authenticate(request, username=request.POST.get("username"), password=request.POST.get("password"))
        if user is None:
            return JsonResponse({"detail": "The user name or the password is wrong."}, status=400)
        login(request, user)
        return JsonResponse({"user": str(user.pk), "name": user.get_username()})
    if request.method == "DELETE":
        logout(request)
    return HttpResponse(status=204)
