import 'dart:async';
import 'dart:convert';
import 'dart:math';

import 'connection.dart';
import 'frame.dart';

/// Gives the client's token to one channel, and asks for a new one if needed.
final class Renewal {
  Renewal(this._connection, this._push);

  static const _expired = 'token expired';
  static const _pushReasons = {_expired, 'unauthorized'};
  static const _joinReasons = {
    ..._pushReasons,
    'token invalid',
    'token required',
    'not allowed by token',
    'not allowed for this user',
    'login required',
    'another user',
  };

  final Connection _connection;

  /// Returns the ref of the push, or `null` if the channel is not joined.
  final String? Function(String event, String payload) _push;

  bool _isClosed = false;
  bool _isRenewing = false;
  bool _inherits = false; // Perhaps only the connect handler can verify tokens.
  bool _isDue = false; // A token has arrived after the join was written.
  int _errors = 0;
  Timer? _cooldown;
  String? _postponed; // The reason of an error during the cooldown.

  /// The ref of the latest `skein:token`.
  String? ref;

  /// Returns the token for a join, unless it inherits that of the connection.
  String? tokenForJoin() {
    _isDue = false;
    final token = _connection.tokens?.current;
    return _inherits || token == _connection.token ? null : token?.text;
  }

  void joined() {
    if (!_inherits) _errors = 0;
    _postponed = null;
    if (_isDue) pushToken();
  }

  void joinRejected(String reason) {
    if (!_joinReasons.contains(reason)) return;
    _inherits = reason == 'token invalid';
    _failed(reason);
  }

  void channelFailed(String? reason) {
    if (reason == _expired) _failed(_expired);
  }

  /// Handles the reply to any push of the channel.
  void replied(String? ref, Reply reply) {
    final isToken = ref == this.ref;
    if (reply.isOk && isToken) _postponed = null;
    if (reply.isOk && !isToken) _errors = 0;
    final needsToken = isToken
        ? reply.isTemporary
        : !reply.isOk && _pushReasons.contains(reply.reason);
    if (needsToken) _failed(reply.reason);
  }

  void tokenExpired() => unawaited(_renew(hasExpired: true));

  /// Pushes the latest token now, or after a join that is under way.
  void pushToken() {
    final token = _connection.tokens?.current;
    if (token == null) return;
    ref = _push('skein:token', jsonEncode({'token': token.text}));
    _isDue = ref == null;
  }

  /// Ends the pause between requests, because the connection has ended.
  void interrupt() {
    _cooldown?.cancel();
    _postponed = null;
  }

  void close() {
    _isClosed = true;
    interrupt();
  }

  // A channel whose errors continue waits 2 to 30 s between its requests.
  void _failed(String reason) {
    if (_isRenewing || _connection.tokens == null) return;
    _postponed = reason;
    if (_cooldown?.isActive ?? false) return;
    _postponed = null;
    _cooldown = Timer(Duration(seconds: min(2 << min(_errors++, 4), 30)), () {
      if (_postponed case final reason?) _failed(reason);
    });
    unawaited(_renew(hasExpired: reason == _expired));
  }

  Future<void> _renew({required bool hasExpired}) async {
    final tokens = _connection.tokens;
    if (tokens == null || _isRenewing) return;
    var hasToken = tokens.isFresh;
    if (hasExpired && !hasToken) tokens.current?.expire();
    _isRenewing = true;
    while (!hasToken && _connection.isOpen && !_isClosed) {
      hasToken = await tokens.renew();
    }
    _isRenewing = false;
    if (hasToken) pushToken();
  }
}
