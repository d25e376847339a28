import 'dart:async';
import 'dart:convert';
import 'dart:math';

import 'backoff.dart';
import 'frame.dart';
import 'patience.dart';

/// A token, with what its claims reveal if it is a JWT.
final class Token {
  Token(this.text, [this._now = _wallClock]) : claims = _claimsOf(text) {
    _receivedAt = _now();
    final exp = claims.member<num>('exp') ?? double.infinity;
    final iat = claims.member<num>('iat') ?? double.negativeInfinity;
    // The clock of the device can be behind, so the lifetime counts too.
    _lifetime = min(exp - _receivedAt, exp - iat);
  }

  final String text;
  final Map<String, Object?>? claims;
  final double Function() _now;
  final _age = Stopwatch()..start();
  late final double _receivedAt;
  late num _lifetime;

  /// What a renewal with the same user and rights leaves unchanged.
  String get lasting => claims == null
      ? text
      : jsonEncode({...?claims, 'exp': 0, 'iat': 0, 'nbf': 0, 'jti': 0});

  // A Stopwatch stops while a phone sleeps, and the wall clock can be set back.
  bool get isValid =>
      max(_now() - _receivedAt, _age.elapsedMilliseconds / 1000) < _lifetime;

  /// Notes that the edge, whose clock decides, has called the token expired.
  void expire() => _lifetime = 0;

  static double _wallClock() => DateTime.now().millisecondsSinceEpoch / 1000;

  static Map<String, Object?>? _claimsOf(String text) {
    final parts = text.split('.');
    if (parts.length != 3) return null;
    try {
      final claims = jsonDecode(
        utf8.decode(base64.decode(base64.normalize(parts[1]))),
      );
      return claims is Map<String, Object?> ? claims : null;
    } on FormatException {
      return null;
    }
  }
}

/// Requests the tokens of a client, one at a time.
final class Tokens {
  Tokens(this._getToken, {required this.onToken, required this.onError});

  final FutureOr<String> Function() _getToken;
  final void Function(Token token) onToken;
  final void Function(Object error, StackTrace stackTrace) onError;
  final _backoff = Backoff();
  final _patience = Patience.requests();

  /// The latest token, which may have expired.
  Token? current;

  Completer<bool>? _request;
  Timer? _freshness;

  bool get isValid => current?.isValid ?? false;

  /// Whether the token is so new that a request would bring no better one.
  bool get isFresh =>
      isValid && _request == null && (_freshness?.isActive ?? false);

  /// The request that is under way.
  Future<bool>? get pending => _request?.future;

  /// Makes one request, or shares one, and returns whether it has succeeded.
  ///
  /// After a failure, the request begins with a pause.
  Future<bool> renew() {
    if (pending case final shared?) return shared;
    final request = _request = Completer<bool>();
    if (!_backoff.isWaiting) _start();
    return request.future;
  }

  /// Renews the token for a connection, and returns whether that can begin.
  ///
  /// A token that may still work does not wait for the extra time of the
  /// request, which continues.
  Future<bool> prepare() async {
    final request = renew();
    if (isValid) await request.timeout(patience, onTimeout: () => false);
    return isValid || await request;
  }

  /// Ends the pause after a failed request.
  void skipPause() => _backoff.skip();

  /// Ends the extra time of a request that is under way.
  void hurry() => _patience.hurry();

  /// Drops the token, and the result of a request that is under way.
  void forget() {
    current = null;
    _freshness?.cancel();
    _backoff
      ..cancel()
      ..reset();
    _finish(succeeded: false);
  }

  void _start() {
    final request = _request;
    if (request == null) return;
    void fail(Object error, StackTrace stackTrace) {
      if (request != _request) return;
      _finish(succeeded: false);
      _backoff.wait(_start);
      onError(error, stackTrace);
    }

    final limit = _patience.limit;
    _patience.start(
      () => fail(
        TimeoutException('getToken has not returned', limit),
        StackTrace.empty,
      ),
    );
    unawaited(
      Future.microtask(_ask).then((token) {
        if (request == _request) _accept(token);
      }, onError: fail),
    );
  }

  Future<Token> _ask() async {
    final text = (await _getToken()).trim();
    if (text.isEmpty) throw StateError('getToken has returned an empty token');
    return Token(text);
  }

  void _accept(Token token) {
    current = token;
    _backoff.reset();
    _patience.succeeded();
    _freshness?.cancel();
    _freshness = Timer(const Duration(seconds: 1), () {});
    _finish(succeeded: true);
    onToken(token);
  }

  void _finish({required bool succeeded}) {
    _patience.stop();
    _request?.complete(succeeded);
    _request = null;
  }
}
