import 'dart:convert';

import 'store.dart';
import 'tokens.dart';

/// What identifies a user: a name, or else what a token says about the user.
typedef User = ({String id, bool isName});

/// The time from a connect to the next one, or to a change of the user.
final class Login {
  Login([this.user]);

  /// The user, once it is known.
  User? user;

  /// The claim `sub` of the first token that had one.
  String? subject;
}

/// Decides whether a message belongs to the current user.
final class Users {
  Users(this._store);

  final JsonStore _store;

  /// The login to which a new message belongs.
  Login current = Login();

  /// The name that the app has given. It counts until the claim `sub` changes.
  String? givenName;

  /// Completes when the store's last user is known.
  late final Future<void> restored = _store.read('user').then((name) {
    if (!_hasLearned) _lastName = name is String? ? name : false;
  });

  /// Whether the app has disconnected, which may have been a logout.
  bool hasEnded = false;

  bool _hasBegun = false;
  bool _hasLearned = false;
  Object? _lastName;

  // The login of stored data whose user nobody can tell. It stays unknown.
  final _nobody = Login();

  /// Begins a login. The first one also has the messages from before it.
  void begin(String? name, {required bool hasTokens}) {
    if (_hasBegun) current = Login();
    hasEnded = false;
    givenName = name;
    if (name != null || !hasTokens) {
      _learn((id: name ?? '', isName: name != null));
    } else if (_hasBegun) {
      _remember(false); // The disconnect may have been a logout.
    }
    _hasBegun = true;
  }

  /// Notes the user of a new token, and returns whether the user has changed.
  bool learnFrom(Token token) {
    final user = _userOf(token);
    if (user.isName) {
      current.subject ??= user.id;
      if (user.id != current.subject) givenName = null;
    }
    if (givenName != null) return false;
    final known = current.user;
    final hasChanged = known != null && known.isName && known != user;
    if (hasChanged) current = Login();
    _learn(user);
    return hasChanged;
  }

  /// Whether the current user is known, and may differ from that of [login].
  bool isOther(Login login) =>
      current.user != null && login.user != current.user;

  /// Whether the data of [login] certainly belongs to the user of the app.
  bool isCurrent(Login login) =>
      !(hasEnded && _hasBegun) &&
      (login == current || (login.user != null && login.user == current.user));

  /// The name under which the data of [login] is stored. It is never a token.
  ///
  /// Data with `null` belongs to the next user, and data with `false` to none.
  Object? storedName(Login login) => switch (login.user) {
    null => login == _nobody ? false : _lastName,
    (:final id, :final isName) => isName ? id : null,
  };

  /// The login of data that was stored under [name].
  Login loginOf(Object? name) => switch (name) {
    String() => Login((id: name, isName: true)),
    false => _nobody,
    _ => current,
  };

  void _learn(User user) {
    current.user = user;
    _remember(storedName(current));
  }

  void _remember(Object? name) {
    if (!_hasLearned || name != _lastName) _store.write('user', name);
    _hasLearned = true;
    _lastName = name;
  }

  static User _userOf(Token token) {
    final claims = token.claims;
    if (claims == null) return (id: token.text, isName: false);
    if (claims['sub'] case final sub?) return (id: '$sub', isName: true);
    final lasting = {...claims, 'exp': 0, 'iat': 0, 'nbf': 0, 'jti': 0};
    return (id: jsonEncode(lasting), isName: false);
  }
}
